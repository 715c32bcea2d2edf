"""Measures how many tasks per second one Celery application runs with Waystation and with Redis.

    WAYSTATION_BIN=/path/to/waystation python benchmarks/celery_rate.py

It needs the package `redis` and the program redis-server, and starts the servers on loopback. By default, Waystation
syncs each task to disk before `delay` returns, and Redis does not. So each server is measured with and without the
sync.

The first column is the rate of one sender while no worker is running. The second is the rate of a prefork worker that
processes the sender's backlog. The other columns cover the time from the first `delay` to the last task, with one
sender and with several senders.
"""

import argparse
import contextlib
import multiprocessing
import os
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from subprocess import PIPE

from celery import Celery

from waystation.testing import TemporaryNode

CONTENT = "x" * 1024
SENDERS = 4
COLUMNS = ("sent", "worked off", "1 sender", f"{SENDERS} senders")


def make_app(url):
    app = Celery("rate", broker=url, backend=url, set_as_current=False)

    @app.task(name="work", shared=False)
    def work(content):
        with open(os.environ["RATE_COUNTER"], "ab", buffering=0) as counter:
            counter.write(b".")
        return len(content)

    return app


@contextlib.contextmanager
def redis_server(fsync):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port)]
    command += ["--appendonly", "yes", "--appendfsync", "always"] if fsync else []
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(command, cwd=folder, stdout=PIPE) as server:
        try:
            next(line for line in server.stdout if b"eady to accept" in line)
            yield f"redis://127.0.0.1:{port}"
        finally:
            server.kill()


@contextlib.contextmanager
def worker(url, counter, concurrency):
    command = [sys.executable, "-m", "celery", "-q", "-A", "celery_rate:app", "worker", "-c", str(concurrency)]
    environment = {**os.environ, "RATE_URL": url, "RATE_COUNTER": str(counter), "PYTHONWARNINGS": "ignore"}
    options = {"cwd": Path(__file__).parent, "env": environment, "stdout": subprocess.DEVNULL}
    with subprocess.Popen(command, start_new_session=True, **options) as process:
        try:
            yield
            process.terminate()
            process.wait(60)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def send(url, options, tasks, results):
    with make_app(url) as app:
        app.conf.broker_transport_options = options
        for _ in range(tasks):
            app.tasks["work"].apply_async([CONTENT], ignore_result=not results)


def measure(url, options, results, counter, flags):
    """Return one rate for each of the COLUMNS. A sender is timed until it exits, to include the wait for receipts."""

    def send_from(count):
        start = time.monotonic()
        arguments = (url, options, flags.tasks // count, results)
        senders = [multiprocessing.get_context("fork").Process(target=send, args=arguments) for _ in range(count)]
        for sender in senders:
            sender.start()
        for sender in senders:
            sender.join()
        return start

    def finished(count):
        deadline = time.monotonic() + 60
        while counter.stat().st_size < count:
            if time.monotonic() > deadline:
                sys.exit(f"{url}: only {counter.stat().st_size} of {count} tasks ran")
            time.sleep(0.005)
        return time.monotonic()

    counter.write_bytes(b"")
    start = send_from(1)
    seconds = [time.monotonic() - start]
    with worker(url, counter, flags.concurrency):
        start = finished(1)
        seconds.append(finished(flags.tasks) - start)
        for senders in (1, SENDERS):
            start = send_from(senders)
            seconds.append(finished(len(seconds) * flags.tasks) - start)
    return [flags.tasks / duration for duration in seconds]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tasks", type=int, default=2000, help="for each column")
    parser.add_argument("--rounds", type=int, default=3, help="the brokers take turns, and the median is printed")
    parser.add_argument("--concurrency", type=int, default=4)
    flags = parser.parse_args()
    flags.tasks -= flags.tasks % SENDERS
    with TemporaryNode() as node, redis_server(False) as redis, redis_server(True) as synced_redis:
        counter = node.data_dir.with_name("counter")
        brokers = {
            "Waystation": (f"waystation://{node.address}", {}),
            "Waystation, unconfirmed": (f"waystation://{node.address}", {"confirm_publish": False}),
            "Redis": (redis, {}),
            "Redis, fsync always": (synced_redis, {}),
        }
        for url, _ in brokers.values():
            with make_app(url) as app:  # triggers the imports here, so that the senders inherit them
                app.send_task("warm-up", queue="unused").forget()
        for results in (False, True):
            print(f"{'with results' if results else 'without results':24}", *(f"{name:>11}" for name in COLUMNS))
            rates = {name: [] for name in brokers}
            for _ in range(flags.rounds):
                for name, (url, options) in brokers.items():
                    rates[name].append(measure(url, options, results, counter, flags))
            for name, rounds in rates.items():
                medians = map(statistics.median, zip(*rounds, strict=True))
                print(f"{name:24}", *(f"{rate:11.0f}" for rate in medians), flush=True)


if __name__ == "__main__":
    main()
else:
    app = make_app(os.environ["RATE_URL"])
