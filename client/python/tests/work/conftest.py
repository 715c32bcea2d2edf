"""Fixtures for the worker tests. They inspect the node through its JSON routes, independently of the client."""

import base64
import json
import os
import subprocess
import sys
import textwrap
import threading
import time
import uuid
from concurrent.futures import Future
from datetime import datetime
from urllib.parse import quote

import pytest
from production import Team, User

PATIENCE = 60.0


class Queue:
    """A namespace with the group "g"."""

    def __init__(self, team, folder):
        self.team, self.folder, self.namespace = team, folder, team.namespace
        self.client, self.async_client, self.http = team.client(), team.async_client, team.request
        self._stops, self._processes = [], []
        self.http("POST", "/v1/groups", {"name": "g", "backoff_base": "10ms", "backoff_max": "10ms"})
        self.set(max_attempts=5, order_policy="skip")  # so that one repository can show several failures

    def set(self, **settings):
        self.http("POST", "/v1/groups/g", settings)

    def send(self, repo, *contents, **fields):
        self.send_all([(repo, content) for content in contents], **fields)

    def send_all(self, pairs, **fields):
        packets = [
            {"repo_id": repo, "content": base64.b64encode(c if isinstance(c, bytes) else c.encode()).decode(), **fields}
            for repo, c in pairs
        ]
        for start in range(0, len(packets), 1000):
            batch = [{"packet_id": uuid.uuid4().hex, **packet} for packet in packets[start : start + 1000]]
            self.until(lambda batch=batch: self._is_stored(batch))

    def _is_stored(self, packets):
        """Publish packets. They have ids, so that they can be resent safely if a leader changes."""
        results = self.http("POST", "/v1/packets", {"packets": packets})["results"]
        errors = [result["error"] for result in results if result.get("error")]
        assert all(int(error["retry_after_ms"]) for error in errors), errors
        return not errors

    def outcome(self, repo, sequence=1):
        """Wait until a packet is finished."""
        return self.http("GET", f"/v1/repos/{quote(repo)}/results/{sequence}?group=g&wait_ms=30000&empty=true")

    def result(self, repo, sequence=1):
        outcome = self.outcome(repo, sequence)
        assert outcome["state"] == "done", outcome
        return base64.b64decode(outcome.get("result") or "")

    def output(self, repo, sequence=1):
        events = self.http("GET", f"/v1/repos/{repo}/results/{sequence}/output?group=g").splitlines()
        return "".join(json.loads(line[6:]).get("text", "") for line in events if line.startswith("data: "))

    def dead(self):
        return self.http("GET", "/v1/groups/g/dead")["dead"]

    def discard(self, repo, sequence):
        """Wait until a packet is a dead letter, and discard it. Return its last error."""
        outcome = self.outcome(repo, sequence)
        assert outcome["state"] == "dead", outcome
        self.http("POST", "/v1/groups/g/dead/discard", {"repo_id": repo, "sequence": str(sequence)})
        return outcome.get("last_error")

    def pull(self, wait_ms=10_000):
        """Act as another worker and pull the available packets. Return (repository, sequence, attempt) tuples."""
        answer = self.http("POST", "/v1/groups/g/pull", {"max": 1000, "wait_ms": wait_ms})
        return sorted((d["repo_id"], int(d["sequence"]), d["attempt"]) for d in answer["deliveries"])

    def is_extended(self, repo, token):
        """Report whether a lease lasts for more than half an hour."""
        answer = self.http("POST", "/v1/groups/g/renew", {"leases": [{"repo_id": repo, "lease_token": token}]})
        return datetime.fromisoformat(answer["results"][0]["lease_expires_at"]).timestamp() > time.time() + 1800

    def workers(self):
        return self.http("GET", "/v1/groups/g/workers")["workers"]

    def start(self, handler, method="work", **options):
        """Run a worker in a thread. The future's `stop()` drains it and returns its outcome."""
        stop, future = threading.Event(), Future()

        def run():
            try:
                future.set_result(getattr(self.client, method)("g", handler, stop=stop, **options))
            except BaseException as error:
                future.set_exception(error)

        threading.Thread(target=run, daemon=True).start()
        future.stop = lambda: (stop.set(), future.result(PATIENCE))[1]
        self._stops.append(stop)
        return future

    def program(self, source):
        """Run a program in which the client `relay` and `say()` are defined. Read its output with `line()`."""
        path = self.folder / f"program{len(self._processes)}.py"
        head = f"""
            import asyncio, os, signal, sys, time
            from waystation import *
            SETTINGS = dict(address={self.team.address!r}, **{self.team.settings!r})
            signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN
            relay = Client(**SETTINGS)
            def say(*words):
                os.write(1, " ".join(map(str, words)).encode() + b"\\n")
        """
        path.write_text(textwrap.dedent(head) + textwrap.dedent(source))
        process = subprocess.Popen([sys.executable, path], stdout=subprocess.PIPE, text=True, start_new_session=True)
        process.line = lambda: process.stdout.readline().strip()
        self._processes.append(process)
        return process

    @staticmethod
    def until(condition):
        deadline = time.monotonic() + PATIENCE
        while not (value := condition()):
            assert time.monotonic() < deadline, "the condition did not come true"
            time.sleep(0.02)
        return value

    def close(self):
        for stop in self._stops:
            stop.set()
        for process in self._processes:
            if process.poll() is None:
                os.killpg(process.pid, 9)
            process.wait()
            process.stdout.close()
        self.client.close()


@pytest.fixture
def queue(request, tmp_path):
    """Provide a Queue. It is in the shared cluster, unless the test also uses the fixture `waystation_node`."""
    own = "waystation_node" in request.fixturenames
    queue = Queue(User([request.getfixturevalue("waystation_node").address]) if own else Team(), tmp_path)
    yield queue
    queue.close()


@pytest.fixture
def stateful(queue):
    """Provide a Queue whose group is stateful."""
    queue.client.admin.delete_group("g")
    queue.client.admin.create_group("g", stateful=True, backoff_base=0.01, backoff_max=0.01)
    return queue
