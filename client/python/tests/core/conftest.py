import base64
import os
import socket
import time
import uuid

import pytest

from waystation.testing import TemporaryNode


@pytest.fixture(autouse=True)
def no_settings_from_outside(monkeypatch):
    for name in list(os.environ):
        if name.startswith("WAYSTATION_") and name != "WAYSTATION_BIN":
            monkeypatch.delenv(name)


@pytest.fixture(scope="module")
def node():
    """A single node without keys or TLS."""
    with TemporaryNode() as node:
        yield node


@pytest.fixture
def team(team):
    """A namespace with the group "keep", which has no workers, so that all packets stay stored."""
    team.request("POST", "/v1/groups", {"name": "keep"})
    return team


@pytest.fixture
def relay(team):
    with team.client() as relay:
        yield relay


@pytest.fixture
def repo():
    return "test/" + uuid.uuid4().hex


@pytest.fixture
def stored():
    """Returns the contents of a repository, in order."""

    def read(relay, repo):
        contents = []
        while True:
            page = relay.admin.read_packets(repo, from_=len(contents) + 1, limit=1000)
            contents += [packet["content"] for packet in page["packets"]]
            if len(contents) >= page["head"]:
                return contents

    return read


@pytest.fixture
def nowhere():
    """A loopback address that refuses connections for the whole test."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def eventually():
    def wait(condition):
        deadline = time.monotonic() + 60
        while not condition():
            assert time.monotonic() < deadline
            time.sleep(0.02)

    return wait


class JSONWorker:
    """A worker that uses the JSON routes directly, so that these tests do not depend on the package's worker."""

    def __init__(self, team, group):
        self._team, self._group = team, group

    def _post(self, action, body):
        return self._team.request("POST", f"/v1/groups/{self._group}/{action}", body)

    def pull(self):
        (delivery,) = self._post("pull", {"max": 1, "wait_ms": 30000})["deliveries"]
        self._lease = {name: delivery[name] for name in ("repo_id", "sequence", "lease_token")}
        return base64.b64decode(delivery["content"])

    def write(self, offset, data):
        self._post("output", {**self._lease, "offset": offset, "data": base64.b64encode(data).decode()})

    def settle(self, outcome, **fields):
        self._post("settle", {"settlements": [{**self._lease, "outcome": outcome, **fields}]})


@pytest.fixture
def json_worker():
    return JSONWorker
