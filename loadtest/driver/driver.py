"""The load test's sender or worker in Python. process.go describes the messages."""

import base64
import functools
import itertools
import json
import os
import queue
import signal
import sys
import threading
from collections.abc import Iterator
from typing import Any

from waystation import Client, Packet, Pending, Settled, WaystationError

Message = dict[str, Any]

# Callbacks must not block, so one thread writes to the pipe. The load test's window bounds the queue.
outbox: queue.SimpleQueue[Message | None] = queue.SimpleQueue()


def write_messages() -> None:
    for message in iter(outbox.get, None):
        sys.stdout.write(json.dumps(message) + "\n")
        if outbox.empty():
            sys.stdout.flush()


def read_messages() -> Iterator[Message]:
    # Use a separate file object, because Python aborts at exit if a daemon thread is reading sys.stdin.
    with open(sys.stdin.fileno(), "rb", closefd=False) as lines:
        yield from map(json.loads, lines)
    os._exit(1)  # the load test has closed the pipe


def describe(error: BaseException | None) -> Message | None:
    if isinstance(error, WaystationError):
        return {"code": error.code, "message": error.message}
    return None if error is None else {"message": repr(error)}


def report_receipt(ref: int, pending: Pending) -> None:
    if error := pending.exception():
        outbox.put({"op": "receipt", "ref": ref, "error": describe(error)})
    else:
        receipt = pending.result()
        outbox.put({"op": "receipt", "ref": ref, "sequence": receipt.sequence, "duplicate": receipt.duplicate})


def send(options: Message, inbox: Iterator[Message]) -> None:
    relay = Client(producer=options["producer"], window=options["window"], window_bytes=options["window_bytes"])
    for packet in inbox:
        content = base64.b64decode(packet.get("content", ""))
        pending = relay.publish_nowait(packet["repo"], content, id=packet.get("id"), metadata=packet.get("metadata"))
        pending.add_done_callback(functools.partial(report_receipt, packet["ref"]))


def report_settlement(settled: Settled) -> None:
    outbox.put(
        {
            "op": "settled",
            "repo": settled.repo,
            "sequence": settled.sequence,
            "token": settled.lease_token,
            "error": describe(settled.error),
        }
    )


def work(options: Message, inbox: Iterator[Message]) -> None:
    stop = threading.Event()
    refs = itertools.count(1)
    running: dict[int, threading.Event] = {}

    def obey() -> None:
        for message in inbox:
            if message["op"] == "stop":
                stop.set()
            else:
                running.pop(message["ref"]).set()

    def handle(packet: Packet) -> None:
        ref = next(refs)
        handled = running[ref] = threading.Event()
        outbox.put(
            {
                "op": "delivery",
                "ref": ref,
                "repo": packet.repo,
                "sequence": packet.sequence,
                "token": packet.lease_token,
                "attempt": packet.attempt,
                "content": base64.b64encode(packet.content).decode(),
                "metadata": dict(packet.metadata),
            }
        )
        handled.wait()

    threading.Thread(target=obey, daemon=True).start()
    with Client() as relay:
        relay.work(
            options["group"],
            handle,
            name=options["name"],
            concurrency=options["concurrency"],
            credit=options["credit"],
            lease=options["lease_ms"] / 1000,
            stop=stop,
            handle_signals=False,
            on_settled=report_settlement,
        )


def main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent process handles Ctrl-C
    writer = threading.Thread(target=write_messages)
    writer.start()
    outbox.put({"op": "ready"})
    try:
        inbox = read_messages()
        first = next(inbox)
        role = {"send": send, "work": work}[first["op"]]
        role(first[first["op"]], inbox)
    finally:
        outbox.put(None)
        writer.join()


if __name__ == "__main__":
    main()
