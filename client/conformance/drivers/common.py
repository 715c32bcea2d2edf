"""Helpers for both Python drivers."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from waystation import AsyncClient, Client, Dead, HoldGroup, HoldTenant, IdConflictError, Packet, Retry, WaystationError

ADDRESSES = sys.argv[1]
PRODUCER = sys.argv[2] if len(sys.argv) > 2 else None


def report(event):
    os.write(sys.stdout.fileno(), f"{event}\n".encode())  # a single write, so that threads cannot mix their lines


def report_receipt(name, pending):
    if error := pending.exception():
        report(f"failed {name} code={error.code} id_conflict={str(isinstance(error, IdConflictError)).lower()}")
    else:
        report(f"receipt {name} sequence={pending.result().sequence}")


def report_handling(packet):
    lease = f"sequence={packet.sequence} attempt={packet.attempt} token={packet.lease_token}"
    report(f"handle {packet.text} {lease} state={packet.state.decode()} checkpoint={packet.checkpoint.decode()}")


def report_batch(batch: list[Packet]) -> None:
    report("batch " + ",".join(packet.text for packet in batch))


def jump_clock() -> None:
    """Moves the wall clock forward by an hour, and leaves the monotonic clock alone."""
    before = time.time
    time.time = lambda: before() + 3600
    report("clock-jumped")


def request(relay: Client | AsyncClient, method: str, name: str, seconds: float) -> Any:
    """Makes the request of the command `timed`."""
    if method == "call":
        return relay.call(name, name, group="workers", timeout=seconds)
    if method == "result":
        return relay.result(name, 1, group="workers", wait=seconds)
    return relay.publish(name, name, timeout=seconds)


@contextmanager
def reporting_end(name: str) -> Iterator[None]:
    try:
        yield
    except (WaystationError, TimeoutError):
        report(f"gave-up {name}")
    else:
        report(f"answered {name}")


@contextmanager
def reporting_refusal() -> Iterator[None]:
    try:
        yield
    except WaystationError as error:
        report(f"refused {error.code} {error}")
    report("stopped")


def patterns(text: str) -> list[str]:
    return [] if text == "-" else text.split(",")


def act(packet: Packet, step: str) -> None:
    match step:
        case "append":
            packet.set_state(packet.state + packet.content)
        case "clear":
            packet.set_state(None)
        case "send":
            packet.then("", repo="other")
        case "save":
            try:
                packet.save_checkpoint(packet.content)
            except WaystationError:
                report(f"unsaved {packet.text}")
            else:
                report(f"saved {packet.text} checkpoint={packet.checkpoint.decode()}")


def conclude(packet, command):
    """Ends a handler as the command `finish` asks."""
    *steps, how = command.split(",")
    for step in steps:
        act(packet, step)
    if how == "done":
        return f"result-of-{packet.text}"
    if how == "empty":
        return None
    raise {
        "error": RuntimeError("scripted"),
        "retry": Retry(after=60),
        "uncharged": Retry(uncharged=True),
        "dead": Dead("scripted"),
        "hold": HoldGroup(after=60),
        "hold-tenant": HoldTenant(after=60),
        "unstarted": Retry(uncharged=True, started=False),
    }[how]
