"""An ordinary Celery application. It does not import waystation."""

import json
import os
import signal
import time
from pathlib import Path

from celery import Celery
from celery.exceptions import Reject
from kombu import Exchange, Queue
from kombu.common import Broadcast
from kombu.exceptions import ConnectionError


def make_app(url, **settings):
    app = Celery("shop", broker=url, backend=url, set_as_current=False)
    orders = Exchange("orders", type="topic")
    app.conf.task_queues = [Queue("celery"), Queue("europe", orders, "eu.#"), Broadcast("everyone")]
    app.conf.broker_transport_options = {"lease": float(os.environ.get("SHOP_LEASE", "30"))}
    app.conf.beat_schedule = {"tick": {"task": "note", "schedule": 0.2, "args": ["beat"]}}
    app.conf.update(settings)

    @app.task(name="add", shared=False)
    def add(x, y):
        return x + y

    @app.task(name="total", shared=False)
    def total(numbers):
        return sum(numbers)

    @app.task(name="fail", shared=False)
    def fail(*_):
        raise KeyError("no such order")

    @app.task(name="flaky", bind=True, shared=False)
    def flaky(self):
        if self.request.retries < 2:
            raise self.retry(countdown=0.1)
        return self.request.retries

    @app.task(name="progress", bind=True, shared=False)
    def progress(self, steps):
        for step in range(steps):
            self.update_state(state="PROGRESS", meta={"step": step})
        return "finished"

    @app.task(name="refuse", bind=True, acks_late=True, shared=False)
    def refuse(self, label):
        _write(label)
        raise Reject("not now", requeue=not self.request.delivery_info["redelivered"])

    @app.task(name="note_and_retry", bind=True, shared=False)
    def note_and_retry(self, label, gate):
        if not self.request.retries:
            note(label, gate)
            raise self.retry(countdown=0)
        return "retried"

    @app.task(name="crash", acks_late=True, reject_on_worker_lost=True, acks_on_failure_or_timeout=False, shared=False)
    def crash(how):
        _write(f"crash {how}")
        if how == "kill":
            os.kill(os.getpid(), signal.SIGKILL)
        if how == "memory":
            raise MemoryError
        time.sleep(3600)

    @app.task(name="hang_and_fail", bind=True, acks_late=True, shared=False)
    def hang_and_fail(self, label):
        if not self.request.delivery_info["redelivered"]:
            _write(f"start {label}")
            time.sleep(3600)
        raise KeyError("no such order")

    @app.task(name="pad", shared=False)
    def pad(size):
        return "x" * size

    def tidy(gate):
        try:
            note("tidy", gate)
        finally:
            note("cleanup", gate)

    app.task(name="tidy", shared=False)(tidy)
    app.task(name="tidy_late", acks_late=True, shared=False)(tidy)
    app.task(name="note_unread", acks_late=True, ignore_result=True, Request="stalling:Request", shared=False)(note)
    app.task(name="note", shared=False)(note)
    app.task(name="note_late", acks_late=True, shared=False)(note)
    return app


def note(label, gate=None, seconds=0):
    """Write a start line to the journal, wait until the file `gate` exists, and write an end line."""
    _write(f"start {label}")
    time.sleep(seconds)
    while gate and not os.path.exists(gate):
        time.sleep(0.01)
    _write(f"end {label}")
    return time.time()


def _journal():
    return Path(os.environ["SHOP_JOURNAL"])


def _write(line):
    with _journal().open("a") as journal:
        journal.write(line + "\n")


def lose_connection(state):
    def fail():
        raise ConnectionError("lost by the test")

    state.consumer.call_soon(fail)


if "SHOP_URL" in os.environ:
    from celery.worker.control import control_command

    control_command()(lose_connection)
    app = make_app(os.environ["SHOP_URL"], **json.loads(os.environ["SHOP_SETTINGS"]))
