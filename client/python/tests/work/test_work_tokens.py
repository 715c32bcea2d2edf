"""Tests of a client whose token expires."""

import itertools
import threading
import time

import pytest
from production import User

from waystation import UnauthenticatedError


@pytest.mark.parametrize("source", ["key_file", "token"])
def test_a_worker_keeps_its_lease_until_it_has_a_new_token(team, tmp_path, source):
    team.request("POST", "/v1/groups", {"name": "g"})
    file, runs = tmp_path / "token", []
    stop = threading.Event()
    file.write_text(team.token(5))
    client = team.client(key=None, **{source: file if source == "key_file" else file.read_text})

    def renew_until_started():  # on a busy machine, the first token can expire before the worker has its packet
        while not stop.wait(1) and not runs:
            file.write_text(team.token(5))

    renewing = threading.Thread(target=renew_until_started, daemon=True)
    renewing.start()

    def handler(packet):
        runs.append((packet.sequence, packet.attempt))
        if packet.sequence > 1:
            stop.set()
            return
        renewing.join()
        last = file.read_text()
        with User(team.http, ca=team.ca, key=last).client() as fixed, pytest.raises(UnauthenticatedError, match="exp"):
            while fixed.admin.list_groups():
                time.sleep(0.2)
        file.write_text("null")  # as from a script whose issuer is down
        time.sleep(3)  # the worker tries to reconnect with the expired token
        file.write_text(team.token(600))
        client.publish("r", "second")

    with client:
        client.publish("r", "first")
        client.work("g", handler, stop=stop)
    assert runs == [(1, 1), (2, 1)]


def test_a_function_that_hangs_is_called_again(team, monkeypatch, caplog):
    monkeypatch.setattr("waystation._tokens._TIMEOUT", 1.5)
    released = threading.Event()
    answers = iter([lambda: team.token(-1), lambda: released.wait() and "late"])
    with team.client(key=None, token=lambda: next(answers, lambda: team.token(600))()) as client:
        assert client.publish("r", "text").sequence == 1
    released.set()
    assert "has not returned" in caplog.text


def test_a_function_that_fails_is_called_less_often(team):
    good, calls = team.token(600), []

    def token():
        calls.append(time.monotonic())
        if len(calls) > 1:
            raise OSError("the issuer is down")
        return good

    with team.client(key=None, token=token) as client:
        while len(calls) < 4:
            client.admin.list_groups()
    pauses = [later - earlier for earlier, later in itertools.pairwise(calls)]
    assert pauses[1] >= 2
    assert pauses[2] >= 4
