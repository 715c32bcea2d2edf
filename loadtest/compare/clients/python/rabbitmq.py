"""RabbitMQ with pika's callback interface: persistent messages, a durable queue, and publisher confirms."""

from collections.abc import Callable
from typing import Any

import pika
from load import Load


def run(load: Load, use: Callable[[Any], None]) -> None:
    """Declare the queue and pass its channel to the callback. Return when the connection is closed."""

    def declare(channel: Any) -> None:
        arguments = {"x-queue-type": load.job.queue_type}
        channel.queue_declare(load.job.queue, durable=True, arguments=arguments, callback=lambda _: use(channel))

    def closed(connection: Any, reason: Exception) -> None:
        if not isinstance(reason, pika.exceptions.ConnectionClosedByClient):
            raise SystemExit(repr(reason))
        connection.ioloop.stop()

    pika.SelectConnection(
        pika.URLParameters(f"amqp://{load.job.address}"),
        on_open_callback=lambda connection: connection.channel(on_open_callback=declare),
        on_open_error_callback=closed,
        on_close_callback=closed,
    ).ioloop.start()


def publish(load: Load) -> None:
    persistent = pika.BasicProperties(delivery_mode=2)
    packets = enumerate(load.packets(), start=1)
    unconfirmed: dict[int, None] = {}  # an ordered set of delivery tags

    def use(channel: Any) -> None:
        def fill() -> None:
            for tag, (_, content) in packets:
                channel.basic_publish("", load.job.queue, content, persistent)
                unconfirmed[tag] = None
                if len(unconfirmed) >= load.job.window:
                    return
            if not unconfirmed:
                load.end()
                channel.connection.close()

        def confirmed(frame: Any) -> None:
            answer = frame.method
            if not isinstance(answer, pika.spec.Basic.Ack):
                raise SystemExit(f"refused: {answer}")
            last = answer.delivery_tag
            for tag in range(next(iter(unconfirmed)) if answer.multiple else last, last + 1):
                unconfirmed.pop(tag, None)
            fill()

        channel.confirm_delivery(confirmed, callback=lambda _: fill())

    run(load, use)


def work(load: Load) -> None:
    every = load.job.ack_every

    def handle(channel: Any, delivery: Any, _: Any, content: bytes) -> None:
        last = load.handle(content)
        if last or delivery.delivery_tag % every == 0:
            channel.basic_ack(delivery.delivery_tag, multiple=every > 1)
        if last:
            # The reply to this request shows that the server has received all earlier acknowledgements.
            channel.queue_declare(load.job.queue, passive=True, callback=lambda _: finish(channel))

    def finish(channel: Any) -> None:
        load.end()
        channel.connection.close()  # the server requeues any unacknowledged messages

    def use(channel: Any) -> None:
        channel.basic_qos(
            prefetch_count=load.job.window, callback=lambda _: channel.basic_consume(load.job.queue, handle)
        )

    run(load, use)
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{load.job.address}")) as connection:
        if left := connection.channel().queue_delete(load.job.queue).method.message_count:
            raise SystemExit(f"{left} messages are left in the queue")
