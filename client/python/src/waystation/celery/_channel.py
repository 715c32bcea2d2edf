"""The kombu channel, which implements the AMQP methods."""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import time
from collections.abc import Callable, Mapping
from typing import Any, Protocol

from amqp.protocol import queue_declare_ok_t
from celery._state import get_current_worker_task
from kombu.exceptions import ChannelError, OperationalError
from kombu.transport import base

from .._errors import NotFoundError
from .._packet import random_name
from . import _bindings, _listener, _message, _outage, _revoked, _worker
from ._bindings import Binding
from ._inbox import Delivery, Inbox
from ._link import Link, UnsupportedError
from ._message import is_command, is_control
from ._queues import Declaration, Queues
from ._room import NoRoomError, if_room
from ._run import Run

EXCHANGE_TYPES = frozenset({"direct", "topic", "fanout"})
_TRANSIENT = 1  # AMQP's delivery mode for non-persistent messages

logger = logging.getLogger("waystation.celery")


class Connection(Protocol):
    """The state that the channels of one transport share."""

    link: Link
    queues: Queues
    bindings: _bindings.Bindings
    timeout: float | None
    channels: list[Channel]
    listeners: dict[str, _listener.Listener]
    exchange_types: dict[str, str]

    def wake(self) -> None: ...


def _sending(method: Callable[..., Any]) -> Callable[..., Any]:
    """Decorate a sending method so that it uses the call's timeouts, or by default the connection's timeouts."""

    @functools.wraps(method)
    def limited(channel: Channel, *args: Any, **kwargs: Any) -> Any:
        own = _outage.shortest(kwargs.get("timeout"), kwargs.get("confirm_timeout"))
        with _outage.one_try(own or channel._transport.timeout):
            return method(channel, *args, **kwargs)

    return limited


class Message(base.Message):  # type: ignore[misc]
    """A kombu message that knows its lease."""

    run: Run
    claim: Callable[[], bool]

    def release(self) -> None:
        """Return the message to its queue. Unlike `requeue`, this publishes no copy, so it is safe without a lease."""
        self.channel._inbox.settle(self.delivery_tag, "release")


class Channel(base.StdChannel):  # type: ignore[misc]
    Message = Message

    def __init__(self, connection: Connection, channel_id: int) -> None:
        self.connection: Connection | None = connection
        self._transport, self.channel_id = connection, channel_id
        self.closed = self.takes_commands = False
        self._link, self._queues, self._bindings = connection.link, connection.queues, connection.bindings
        self._listeners = connection.listeners
        self._inbox = Inbox(self._link, self._queues, self._bindings, connection.wake)
        self._callbacks: dict[str, Callable[[Any], None]] = {}
        self._pid = os.getpid()

    def close(self) -> None:
        if not self.closed:
            self.closed = True
            self.connection = None  # tells kombu that a producer needs a new channel
            self._transport.channels.remove(self)
            if self._pid == os.getpid():  # a forked child must not close the inbox of its parent
                self._inbox.close()

    def exchange_declare(self, exchange: str = "", type: str = "direct", passive: bool = False, **kwargs: Any) -> None:
        if passive:
            return
        if (type or "direct") not in EXCHANGE_TYPES:
            remedy = "use direct, topic or fanout"
            raise UnsupportedError(f"Waystation does not support the type {type} of exchange {exchange!r}: {remedy}")
        for name in kwargs.get("arguments") or ():
            raise UnsupportedError(f"Waystation does not support the argument {name} of the exchange {exchange!r}")
        self._transport.exchange_types[exchange] = type or "direct"

    def exchange_delete(self, exchange: str, **_: Any) -> None:
        self._bindings.remove([b for b in self._bindings.all() if b.exchange == exchange and b.queue])

    def exchange_bind(self, destination: str, source: str = "", **_: Any) -> None:
        raise UnsupportedError(f"Waystation does not support binding the exchange {destination!r} to another exchange")

    exchange_unbind = exchange_bind

    def prepare_queue_arguments(self, arguments: Mapping[str, Any], **options: Any) -> Any:
        return base.to_rabbitmq_queue_arguments(arguments, **options)

    @_sending
    def queue_declare(
        self,
        queue: str = "",
        passive: bool = False,
        exclusive: bool = False,
        auto_delete: bool = False,
        arguments: Mapping[str, Any] | None = None,
        **_: Any,
    ) -> Any:
        """Declare a queue. Counting its messages is expensive, so only a passive declaration counts them."""
        queue = queue or "amq.gen-" + random_name()
        if not passive:
            self._queues.declare(queue, Declaration(exclusive, auto_delete, arguments or {}))
            return queue_declare_ok_t(queue, 0, 0)
        try:
            with _outage.policy(_outage.TIMEOUT):
                return queue_declare_ok_t(queue, *self._queues.counts(queue))
        except NotFoundError:
            if queue in self._queues.declared:
                return queue_declare_ok_t(queue, 0, 0)
            raise ChannelError(f"NOT_FOUND - no queue {queue!r}", (50, 10), "Channel.queue_declare", "404") from None

    @_sending
    def queue_bind(self, queue: str, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        binding = self._binding(queue, exchange, routing_key)
        declared = self._queues.declared.get(queue, Declaration())
        # Only exclusive and broadcast queues are private to this process. Other queues may have several consumers.
        broadcast = binding.type == "fanout" or "x-expires" in declared.arguments
        if not (declared.exclusive or (declared.auto_delete and broadcast)):
            self._bindings.add(binding)
            return
        self._listeners.setdefault(queue, _listener.Listener(self._link, self._transport.wake)).bind(binding)
        if self._bindings.add(binding.for_listeners()):
            time.sleep(_bindings.MAX_AGE)  # wait until all senders have refreshed their cached bindings

    def queue_unbind(self, queue: str, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        if listener := self._listeners.get(queue):
            listener.bindings = listener.bindings - {self._binding(queue, exchange, routing_key)}
        else:
            unbound = (queue, exchange, routing_key or "")
            self._bindings.remove([b for b in self._bindings.all() if (b.queue, b.exchange, b.key) == unbound])

    def queue_purge(self, queue: str, **_: Any) -> int:
        if listener := self._listeners.get(queue):
            return sum(1 for _ in iter(listener.take, None))
        return self._queues.purge(queue)

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **_: Any) -> None:
        if queue in self._listeners:
            self.after_reply_message_received(queue)
        elif self._queues.delete(queue, if_unused=if_unused, if_empty=if_empty):
            self._bindings.remove([b for b in self._bindings.all() if b.queue == queue])

    def after_reply_message_received(self, queue: str) -> None:
        if listener := self._listeners.pop(queue, None):
            listener.close()

    def prepare_message(
        self,
        body: Any,
        priority: int | None = None,
        content_type: str | None = None,
        content_encoding: str | None = None,
        headers: dict[str, Any] | None = None,
        properties: dict[str, Any] | None = None,
    ) -> _message.Envelope:
        properties = {} if properties is None else properties
        properties["priority"] = priority
        # The tag stays the same when kombu retries, so that the node can deduplicate the message.
        properties.setdefault("delivery_tag", random_name())
        return {
            "body": body,
            "content_type": content_type,
            "content_encoding": content_encoding,
            "headers": headers or {},
            "properties": properties,
        }

    @_sending
    def basic_publish(
        self, message: _message.Envelope, exchange: str = "", routing_key: str = "", mandatory: bool = False, **_: Any
    ) -> None:
        routing_key, properties = routing_key or "", dict(message["properties"])
        message_id = properties.pop("delivery_tag")
        route = {"exchange": exchange, "routing_key": routing_key}
        envelope = {**message, "properties": properties, "delivery_info": route, "sent_at": time.time()}
        try:
            with if_room() if is_control(exchange) or _is_result(envelope) else contextlib.nullcontext():
                self._route(envelope, exchange, routing_key, message_id, mandatory)
                if is_command(exchange):
                    _revoked.store(self._link, exchange, envelope)
        except NoRoomError as error:
            problem = f"a message to {exchange or routing_key!r} is dropped: {error.message}"
            if not (_worker.is_worker() or _outage.must_wait()):
                raise OperationalError(problem) from error  # kombu would repeat a ResourceExhaustedError for ever
            logger.error("%s", problem)

    def _route(
        self, envelope: _message.Envelope, exchange: str, routing_key: str, message_id: str, mandatory: bool
    ) -> None:
        if not exchange:
            return self._queues.put(routing_key, envelope, message_id)
        transient = envelope["properties"].get("delivery_mode") == _TRANSIENT
        is_event = transient and "hostname" in envelope["headers"] and "task" not in envelope["headers"]
        targets = (self._bindings.route_event if is_event else self._bindings.route)(exchange, routing_key)
        if not targets and not transient:
            targets = self._bindings.route(exchange, routing_key, max_age=0)
        if not targets and is_control(exchange):  # workers listen even if the disk limit has deleted their binding
            targets = [Binding(exchange, "fanout", "", "")]
        if not targets and (mandatory or "task" in envelope["headers"]):
            problem = f"no queue is bound to the exchange {exchange!r} with the routing key {routing_key!r}"
            if mandatory:
                raise ChannelError(f"NO_ROUTE - {problem}")
            logger.warning("the task %s is dropped: %s", envelope["headers"]["task"], problem)
        for binding in targets:
            if binding.queue:
                self._queues.put(binding.queue, envelope, message_id)
                continue
            log, content = _listener.log_of(self._link, binding), _message.encode(envelope)
            if transient and binding.type == "topic":  # send events in the background, to not block the worker
                log.append_nowait(content, _listener.SHORT_LIFETIME)
            else:
                is_reply = is_control(exchange) and not is_command(exchange)
                log.append(content, _listener.SHORT_LIFETIME if is_reply else _listener.LIFETIME, id=message_id)

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        if prefetch_size:
            raise UnsupportedError("Waystation does not support prefetch_size: use prefetch_count")
        self._inbox.set_prefetch(prefetch_count)

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Callable[[Any], None], consumer_tag: str, **kwargs: Any
    ) -> str:
        for name in kwargs.get("arguments") or ():
            raise UnsupportedError(f"Waystation does not support the consumer argument {name} of the queue {queue!r}")
        tag = consumer_tag or random_name()
        self._callbacks[tag] = callback
        if (listener := self._listeners.get(queue)) and any(is_command(b.exchange) for b in listener.bindings):
            self.takes_commands = True
        self._inbox.consume(queue, listener, no_ack, tag)
        return tag

    def basic_cancel(self, consumer_tag: str) -> None:
        if self._callbacks.pop(consumer_tag, None) and self._pid == os.getpid():
            feed = self._inbox.cancel(consumer_tag)
            if feed and self._listeners.get(feed.queue) is feed.source:
                self.after_reply_message_received(feed.queue)

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> Any:
        delivery = self._inbox.get(queue, self._listeners.get(queue), no_ack)
        return delivery and self._to_message(delivery)

    def basic_ack(self, delivery_tag: int, multiple: bool = False) -> None:
        for tag in [tag for tag in self._inbox.tags() if tag <= delivery_tag] if multiple else [delivery_tag]:
            self._inbox.settle(tag, "done")

    def basic_reject(self, delivery_tag: int, requeue: bool = False) -> None:
        if requeue:
            self._inbox.requeue(delivery_tag)
        else:
            self._inbox.settle(delivery_tag, "dead")

    def basic_recover(self, requeue: bool = False) -> None:
        for tag in self._inbox.tags():
            self._inbox.settle(tag, "release")

    def release_waiting(self) -> None:
        self._inbox.release_waiting()

    def flow(self, active: bool = True) -> None:
        raise UnsupportedError("Waystation does not support flow: cancel the consumer instead")

    def message_to_python(self, message: Any) -> Any:
        return message

    def deliver(self) -> bool:
        """Pass one message to its consumer, and report whether there was one."""
        if delivery := self._inbox.take():
            if callback := self._callbacks.get(delivery.feed.tag):
                callback(self._to_message(delivery))
            else:  # another thread has just cancelled the consumer
                self._inbox.settle(delivery.tag, "release")
        return delivery is not None

    def _binding(self, queue: str, exchange: str, routing_key: str | None) -> Binding:
        types = self._transport.exchange_types
        if exchange not in types:  # another process has declared the exchange
            types[exchange] = next((b.type for b in self._bindings.all() if b.exchange == exchange), "direct")
        return Binding(exchange, types[exchange], routing_key or "", queue)

    def _to_message(self, delivery: Delivery) -> Any:
        self._queues.check_priority(delivery.feed.queue, delivery.envelope)
        message = self.Message(channel=self, delivery_tag=delivery.tag, **delivery.envelope)
        message.run, message.claim = delivery.run, functools.partial(self._inbox.claim, delivery)
        return message


def _is_result(envelope: _message.Envelope) -> bool:
    """Report whether a message is the running task's reply to its caller, as with the rpc:// backend."""
    task = None if "task" in envelope["headers"] else get_current_worker_task()
    return task is not None and envelope["delivery_info"]["routing_key"] == task.request.reply_to
