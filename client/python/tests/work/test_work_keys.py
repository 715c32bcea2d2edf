"""Tests of a client whose key file gets another key, just before the old key is revoked."""

import asyncio
import http.server
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from waystation import Client, OutcomeUnknownError, UnauthenticatedError


class KeyFile:
    def __init__(self, team, path):
        self.team, self.path, self.number = team, path, 0
        self.options = {"key": None, "key_file": path}
        self.write()

    def write(self, **settings):
        self.number += 1
        key = self.team.request("POST", "/v1/keys", {"name": f"k{self.number}", "allow": ["admin"], **settings})
        self.path.with_suffix(".new").write_text(key["secret"])
        self.path.with_suffix(".new").replace(self.path)

    def revoke(self, number):
        self.team.request("DELETE", f"/v1/keys/k{number}")

    def replace(self, **settings):
        self.write(**settings)
        self.revoke(self.number - 1)


@pytest.fixture
def keys(team, tmp_path, monkeypatch):
    monkeypatch.setattr("waystation._settings._KEY_REREAD_INTERVAL", 3600)  # so the old key is always sent first
    team.request("POST", "/v1/groups", {"name": "g"})
    return KeyFile(team, tmp_path / "key")


def test_a_worker_keeps_its_lease_and_a_follower_its_output(team, keys):
    runs, stop, followed = [], threading.Event(), threading.Event()

    def handler(packet):
        runs.append(packet.attempt)
        packet.output.write("before ")
        assert followed.wait(30)
        keys.replace()
        packet.output.write("after")

    def follow():
        data = b""
        with team.client(**keys.options) as reader:
            for event in reader.follow("r", 1, group="g"):
                data += event.data or b""
                if data:
                    followed.set()
        return data

    with team.client(**keys.options) as client, ThreadPoolExecutor() as pool:
        client.publish("r", "text")
        output = pool.submit(follow)
        client.work("g", handler, stop=stop, on_settled=lambda _: stop.set())
        assert (runs, output.result()) == ([1], b"before after")


def test_a_waiting_call_gets_its_result(team, keys):
    async def main():
        async def handler(packet):
            await asyncio.to_thread(keys.replace)
            return f"attempt {packet.attempt}"

        async with team.async_client(**keys.options) as caller, team.async_client(**keys.options) as worker:
            working = asyncio.create_task(worker.work("g", handler))
            try:
                return await caller.call("r", "text", group="g", timeout=30)
            finally:
                working.cancel()
                await asyncio.wait([working])

    result = asyncio.run(main())
    assert (result.sequence, result.text) == (1, "attempt 1")


def test_requests_use_the_new_key(team, keys):
    with team.client(**keys.options) as client:
        assert client.publish("r", "first").sequence == 1
        keys.replace()
        assert client.publish("r", "second").sequence == 2
        keys.replace()
        assert client.admin.create_group("other")["name"] == "other"
        keys.replace()
        client.admin.redrive_dead_letters("g", repo_id="r")


def test_packets_that_wait_for_the_old_keys_rate_are_stored(team, keys):
    keys.write(limits={"packets_per_second": 5})
    with team.client(**keys.options) as client, team.client() as other, ThreadPoolExecutor() as pool:
        client.publish("r", "first")
        receipts = pool.submit(client.publish_batch, "r", ["text"] * 100)
        while other.admin.get_repository("r")["head"] == 1:
            time.sleep(0.01)
        keys.replace()
        assert [receipt.sequence for receipt in receipts.result()] == list(range(2, 102))


def test_a_redrive_that_may_have_begun_is_not_repeated(tmp_path):
    file, sent = tmp_path / "key", []
    file.write_text("old")

    class Node(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            if "redrive" in self.path:
                sent.append(self.headers["Authorization"])
                file.write_text("new")
            self.send_error(401)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Node) as node:
        threading.Thread(target=node.serve_forever, daemon=True).start()
        try:
            client = Client(f"127.0.0.1:{node.server_port}", key_file=file, tls=False)
            with client, pytest.raises(OutcomeUnknownError):
                client.admin.redrive_dead_letters("g", repo_id="r")
        finally:
            node.shutdown()
    assert sent == ["Bearer old"]


@pytest.mark.parametrize("file", ["unchanged", "empty", "revoked too"])
def test_a_refusal_is_final_without_a_valid_new_key(team, keys, file):
    def handler(_):
        if file == "empty":
            keys.path.write_text("")
        elif file == "revoked too":
            keys.write()
            keys.revoke(2)
        keys.revoke(1)

    with team.client(**keys.options) as client:
        client.publish("r", "text")
        for refused in (lambda: client.work("g", handler), lambda: client.publish("r", "x"), client.admin.list_groups):
            with pytest.raises(UnauthenticatedError, match="revoked"):
                refused()
