"""Waystation's client."""

import threading
from collections import deque
from collections.abc import Sequence

from load import Load

from waystation import Client, Packet, Pending


def publish_many(load: Load) -> None:
    """Publish all packets with one call, which checks the receipt of each packet."""
    repos = [f"repo-{i}" for i in range(load.job.repos)]
    with Client(load.job.address, window=load.job.window) as relay:
        relay.publish_many((repos[repo], content) for repo, content in load.packets())
        load.end()


def publish(load: Load) -> None:
    """Publish each packet with a separate call, and get a Receipt for each."""
    repos = [f"repo-{i}" for i in range(load.job.repos)]
    with Client(load.job.address, window=load.job.window) as relay:
        pending: deque[Pending] = deque()
        for repo, content in load.packets():
            pending.append(relay.publish_nowait(repos[repo], content))
            if len(pending) > 2 * load.job.window:  # only frees memory; the client itself enforces the window
                pending.popleft().result()
        relay.flush()
        for packet in pending:
            packet.result()
        load.end()


def work(load: Load) -> None:
    """Return once the node has answered all settlements."""
    stop = threading.Event()

    def handle(packet: Packet) -> None:
        if load.handle(packet.content):
            stop.set()

    def handle_batch(packets: Sequence[Packet]) -> None:
        for packet in packets:
            if load.handle(packet.content):
                stop.set()

    with Client(load.job.address) as relay:
        if load.job.cumulative:
            relay.work_batch(load.job.queue, handle_batch, credit=load.job.window, stop=stop, verify_checksums=False)
        else:
            relay.work(load.job.queue, handle, credit=load.job.window, stop=stop)
        load.end()
