"""NATS JetStream. The official nats-jetstream-extra publishes fastest, and natsio consumes fastest."""

import asyncio
import itertools
from collections.abc import Awaitable, Callable

import nats.client
import nats.jetstream
import natsio
from load import Load
from nats.jetstream_extra import batch_publish, fast_publish

OUTSTANDING_ACKS = 3
MAX_ATOMIC_BATCH = 1000
TIMEOUT = 60


async def each_stream(load: Load, publish: Callable[[nats.jetstream.JetStream, int, int], Awaitable[None]]) -> None:
    """Run publish(context, stream, window) for all streams at once."""
    connection = await nats.client.connect(f"nats://{load.job.address}")
    context, streams = nats.jetstream.new(connection), load.job.streams
    await asyncio.gather(*(publish(context, stream, load.job.window // streams) for stream in range(streams)))
    load.end()
    await connection.close()


def subjects_of(load: Load) -> list[str]:
    return [f"packets.{repo % load.job.streams}.{repo}" for repo in range(load.job.repos)]


async def publish_fast(load: Load) -> None:
    """Publish with JetStream's fast ingest, in which one receipt covers all earlier messages."""
    subjects = subjects_of(load)

    async def publish(context: nats.jetstream.JetStream, stream: int, window: int) -> None:
        flow = window // OUTSTANDING_ACKS
        batch = fast_publish(context, flow=flow, max_outstanding_acks=OUTSTANDING_ACKS, ack_timeout=TIMEOUT)
        for repo, content in load.packets(stream):
            await batch.add(subjects[repo], content)
        await batch.close()

    await each_stream(load, publish)


async def publish_atomic(load: Load) -> None:
    """Publish in atomic batches, with one receipt for each batch."""
    subjects = subjects_of(load)

    async def publish(context: nats.jetstream.JetStream, stream: int, window: int) -> None:
        for *others, last in itertools.batched(load.packets(stream), min(window, MAX_ATOMIC_BATCH)):
            batch = batch_publish(context, ack_first=False, timeout=TIMEOUT)
            for repo, content in others:
                await batch.add(subjects[repo], content)
            await batch.commit(subjects[last[0]], last[1])

    await each_stream(load, publish)


async def work(load: Load) -> None:
    every = load.job.ack_every

    async def consume(stream: int) -> None:
        consumer = await (await connection.jetstream().stream(f"packets-{stream}")).consumer(load.job.queue)
        left = load.sent_to(stream) - consumer.cached_info.delivered.stream_seq
        async with consumer.consume(max_messages=load.job.window // load.job.streams) as messages:
            async for message in messages:
                load.handle(message.data)
                left -= 1
                if left % every == 0:
                    await message.ack()
                if left == 0:
                    return

    async with await natsio.connect(f"nats://{load.job.address}") as connection:
        await asyncio.gather(*map(consume, range(load.job.streams)))
        await connection.flush()
        load.end()
