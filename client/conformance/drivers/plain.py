"""The driver of the plain Python client. ../README.md describes its commands and events."""

import queue
import sys
import threading
from functools import partial

from common import (
    ADDRESSES,
    PRODUCER,
    conclude,
    jump_clock,
    patterns,
    report,
    report_batch,
    report_handling,
    report_receipt,
    reporting_end,
    reporting_refusal,
    request,
)

from waystation import Client, Packet

outcomes = {}  # each running handler waits here for its outcome; the key is the packet's name


def handle(packet):
    outcome = outcomes[packet.text] = queue.SimpleQueue()
    report_handling(packet)
    while not packet.cancelled:
        try:
            return conclude(packet, outcome.get(timeout=0.01))
        except queue.Empty:
            pass
    report(f"cancelled {packet.text}")
    if packet.text == "stubborn":
        return conclude(packet, outcome.get())
    raise RuntimeError("cancelled")


def handle_batch(whole: bool, batch: list[Packet]) -> None:
    report_batch(batch)
    for packet in batch[:1] if whole else batch:
        packet.done(handle(packet))


def call(relay: Client, repo: str, name: str, ms: str) -> None:
    with reporting_end(name):
        relay.call(repo, name, group="workers", timeout=int(ms) / 1000)


def timed(method: str, name: str, own_ms: str, default_ms: str) -> None:
    with reporting_end(name):
        request(Client(ADDRESSES, timeout=int(default_ms) / 1000), method, name, int(own_ms) / 1000)


def read_commands(commands):
    """Reads the commands in a second thread, because work() needs the main thread to handle SIGTERM."""
    for line in sys.stdin:
        match line.split():
            case ["finish", name, how]:
                outcomes[name].put(how)
            case ["clock-jump"]:
                jump_clock()
            case command:
                commands.put(command)
    commands.put(None)


def main():
    commands = queue.SimpleQueue()
    threading.Thread(target=read_commands, args=[commands], daemon=True).start()
    relay = Client(ADDRESSES, producer=PRODUCER, wire_compression=True)  # not closed: the exit must send the queue
    for command in iter(commands.get, None):
        match command:
            case ["publish", repo, *names]:
                for name in names:
                    relay.publish_nowait(repo, name).add_done_callback(partial(report_receipt, name))
            case ["publish-large", repo, name]:
                relay.publish_nowait(repo, name + " " * 8192).add_done_callback(partial(report_receipt, name))
            case ["work", option, *impatient]:
                count = int(option.removeprefix("concurrency="))
                relay.work("workers", handle, concurrency=count, credit=16, drain_timeout=0.1 if impatient else 30)
                report("stopped")
            case ["work-filtered", repos, kinds]:
                with reporting_refusal():
                    relay.work("workers", handle, repos=patterns(repos), kinds=patterns(kinds))
            case ["work-across"]:
                relay.work_across(
                    "workers", lambda batch: [handle(packet) for packet in batch], size=2, wait=0, drain_timeout=0.1
                )
                report("stopped")
            case ["work-batch", *whole]:
                relay.work_batch("workers", partial(handle_batch, bool(whole)))
                report("stopped")
            case ["call", *arguments]:
                threading.Thread(target=call, args=[relay, *arguments]).start()
            case ["timed", *arguments]:
                threading.Thread(target=timed, args=arguments).start()


main()
