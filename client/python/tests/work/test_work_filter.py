import threading
from typing import Any

import pytest

from waystation import InvalidArgumentError, NotFoundError, Packet


def test_a_worker_with_a_key_checks_the_filter(queue: Any) -> None:
    with pytest.raises(NotFoundError, match="access key creates no group"):
        queue.client.work("mail", print, repos=["emails"])
    queue.http("POST", "/v1/groups", {"name": "mail", "repos": ["a/*", "emails"]})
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
