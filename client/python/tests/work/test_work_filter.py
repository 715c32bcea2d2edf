import re
import threading
from typing import Any

import pytest

from waystation import InvalidArgumentError, NotFoundError, Packet, PermissionDeniedError


def test_a_worker_with_a_key_checks_the_filter(queue: Any) -> None:
    made = queue.http("POST", "/v1/keys", {"name": "worker", "allow": ["work"], "groups": ["mail"]})
    command = f"`waystation group create mail --repos 'a/*,emails' --namespace {queue.namespace}`"
    worker = queue.team.client(key=made["secret"], namespace=queue.namespace)
    with worker, pytest.raises(NotFoundError, match=re.escape(command)):
        worker.work("mail", print, repos=["a/*", "emails"])
    queue.client.publish("invoices", "an invoice")
    queue.client.publish("emails", "a mail")
    handled: list[str] = []
    stop = threading.Event()

    def handle(packet: Packet) -> None:
        handled.append(packet.text)
        stop.set()

    queue.client.work("mail", handle, repos=["emails", "a/*"], stop=stop)
    assert handled == ["a mail"]
    with pytest.raises(InvalidArgumentError, match=r"filter \(repos: a/\*, emails; kinds: all\)"):
        queue.client.work_batch("mail", print, kinds=["x"])
    with pytest.raises(InvalidArgumentError, match="pass a list"):
        queue.client.work("mail", print, repos="emails")


def test_a_worker_creates_a_group_only_with_a_filter(queue: Any) -> None:
    with pytest.raises(NotFoundError, match=r'existing groups are "g".*repos=\["\*"\]'):
        queue.client.work("emials", print)
    queue.client.work("g", print, repos=["*"], exit_when_empty=0)


def test_a_worker_warns_of_a_comma_in_its_new_filter(queue: Any, caplog: pytest.LogCaptureFixture) -> None:
    queue.client.work("kc", print, kinds=["email,invoice"], exit_when_empty=0)
    assert 'a comma in its filter (repos: all; kinds: "email,invoice" (one pattern))' in caplog.text


def test_a_listed_name_selects_an_unordered_dead_letter(queue: Any) -> None:
    for id in ("py-22", "py-23"):
        queue.client.publish("acme/img", "x", id=id, unordered=True, time_to_live=0.001)
    queue.until(lambda: len(list(queue.client.dead_letters("g"))) == 2)
    assert len(list(queue.client.dead_letters("g", repo="acme/img#py-22"))) == 1
    assert queue.client.admin.redrive_dead_letters("g", repo_id="acme/img#py-22")["redriven"] == 1


@pytest.mark.parametrize("group", ["g", "missing"])
def test_a_worker_without_the_permission_learns_only_that(queue: Any, group: str) -> None:
    made = queue.http("POST", "/v1/keys", {"name": "sender", "allow": ["publish"]})
    sender = queue.team.client(key=made["secret"], namespace=queue.namespace)
    with sender, pytest.raises(PermissionDeniedError, match="permission work"):
        sender.work(group, print, kinds=["zzz"])
