import uuid
from collections.abc import Callable
from typing import Any

import pytest

from waystation import TLS, Client, InvalidArgumentError, Retry

TEXTS = ["id", "kind", "traceparent", "priority"]
OPTIONS = [*TEXTS, "metadata", "cost", "unordered", "id_by_content", "forget_idle", "time_to_live", "timeout"]


@pytest.mark.parametrize("wrong", [uuid.uuid4(), [uuid.uuid4()]], ids=["UUID", "list"])
def test_an_argument_of_a_wrong_type_is_named(nowhere: str, wrong: object) -> None:
    with Client(nowhere, timeout=0.01) as client:
        calls: list[tuple[Callable[..., object], dict[str, Any], list[str]]] = [
            (Client, {"address": nowhere}, ["address", "key", "key_file", "namespace", "producer"]),
            (TLS, {}, ["ca", "cert", "key"]),
            (Retry, {}, ["after"]),
            (client.publish, {"repo": "r", "content": b"x"}, ["repo", "content", *OPTIONS]),
            (client.call, {"repo": "r", "content": "x", "group": "g"}, ["repo", "id"]),
            (client.result, {"repo": "r", "packet": 1, "group": "g"}, ["packet", "wait"]),
            (client.cancel, {"repo": "r", "packet": 1}, ["packet", "group"]),
            (client.admin.create_group, {"name": "g"}, ["name", "kinds", "lease"]),
        ]
        for function, valid, names in calls:
            for name in names:
                with pytest.raises(InvalidArgumentError, match=r"pass |use |must be") as raised:
                    function(**valid | {name: wrong})
                assert raised.value.field == name


def test_the_error_names_both_types(nowhere: str) -> None:
    with Client(nowhere) as client:
        with pytest.raises(InvalidArgumentError, match="id: is int: pass a str"):
            client.publish("x", "x", id=5)
        with pytest.raises(InvalidArgumentError, match="packets: is int: pass a list"):
            client.publish_batch("x", 5)
        with pytest.raises(InvalidArgumentError, match="packets: is int: pass a list"):
            client.publish_many(5)
