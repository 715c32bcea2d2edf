"""The driver of the Python client for asyncio. ../README.md describes its commands and events."""

import asyncio
import sys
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

from waystation import AsyncClient, Packet

outcomes = {}  # each running handler waits here for its outcome; the key is the packet's name


async def handle(packet):
    outcome = outcomes[packet.text] = asyncio.Queue()
    report_handling(packet)
    try:
        return conclude(packet, await outcome.get())
    except asyncio.CancelledError:
        report(f"cancelled {packet.text}")
        if packet.text == "stubborn":
            return conclude(packet, await outcome.get())
        raise


async def work(relay, concurrency, drain_timeout):
    await relay.work("workers", handle, concurrency=concurrency, credit=16, drain_timeout=drain_timeout)
    report("stopped")


async def work_filtered(relay: AsyncClient, repos: str, kinds: str) -> None:
    with reporting_refusal():
        await relay.work("workers", handle, repos=patterns(repos), kinds=patterns(kinds))


async def work_across(relay: AsyncClient) -> None:
    async def handle_each(batch: list[Packet]) -> list[str]:
        return [await handle(packet) for packet in batch]

    await relay.work_across("workers", handle_each, size=2, wait=0, drain_timeout=0.1)
    report("stopped")


async def work_batch(relay: AsyncClient, whole: bool) -> None:
    async def handle_batch(batch: list[Packet]) -> None:
        report_batch(batch)
        for packet in batch[:1] if whole else batch:
            packet.done(await handle(packet))

    await relay.work_batch("workers", handle_batch)
    report("stopped")


async def call(relay: AsyncClient, repo: str, name: str, ms: str) -> None:
    with reporting_end(name):
        await relay.call(repo, name, group="workers", timeout=int(ms) / 1000)


async def timed(method: str, name: str, own_ms: str, default_ms: str) -> None:
    with reporting_end(name):
        await request(AsyncClient(ADDRESSES, timeout=int(default_ms) / 1000), method, name, int(own_ms) / 1000)


async def main():
    async with AsyncClient(ADDRESSES, producer=PRODUCER, wire_compression=True) as relay, asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            match line.split():
                case ["publish", repo, *names]:
                    for name in names:
                        pending = await relay.publish_nowait(repo, name)
                        pending.add_done_callback(partial(report_receipt, name))
                case ["publish-large", repo, name]:
                    pending = await relay.publish_nowait(repo, name + " " * 8192)
                    pending.add_done_callback(partial(report_receipt, name))
                case ["work", option, *impatient]:
                    tasks.create_task(work(relay, int(option.removeprefix("concurrency=")), 0.1 if impatient else 30))
                case ["work-filtered", repos, kinds]:
                    tasks.create_task(work_filtered(relay, repos, kinds))
                case ["work-across"]:
                    tasks.create_task(work_across(relay))
                case ["work-batch", *whole]:
                    tasks.create_task(work_batch(relay, bool(whole)))
                case ["call", *arguments]:
                    tasks.create_task(call(relay, *arguments))
                case ["timed", *arguments]:
                    tasks.create_task(timed(*arguments))
                case ["clock-jump"]:
                    jump_clock()
                case ["finish", name, how]:
                    outcomes[name].put_nowait(how)


asyncio.run(main())
