"""Runs the application `shop` with Celery's own command line."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from production import LONG
from shop import make_app

long_test = pytest.mark.skipif(not LONG, reason="needs WAYSTATION_LONG_TESTS=1 and requirements-long.txt")


def eventually(condition, timeout=60):
    deadline = time.monotonic() + timeout
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.02)
    return value


class Site:
    def __init__(self, url, folder, lease=30, module="shop", **settings):
        self.url, self.folder = url, folder
        self.app = make_app(url, **settings)
        self._module = module
        self._journal = folder / "journal"
        self._journal.touch()
        self._environment = {name: value for name, value in os.environ.items() if not name.startswith("WAYSTATION_")}
        self._environment |= {"SHOP_URL": url, "SHOP_JOURNAL": str(self._journal), "SHOP_LEASE": str(lease)}
        self._environment["SHOP_SETTINGS"] = json.dumps(settings)
        self._processes = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in self._processes:
            self.kill(process)
        self.app.close()
        print(self.log())

    def start(self, *arguments):
        with open(self.folder / "log", "a") as log:
            command = [sys.executable, "-m", "celery", "-A", f"{self._module}:app", *arguments]
            options = {"cwd": Path(__file__).parent, "env": self._environment, "start_new_session": True}
            self._processes.append(subprocess.Popen(command, stdout=log, stderr=log, **options))
        return self._processes[-1]

    def worker(self, name, *flags, mingle=False):
        quick = [] if mingle else ["--without-mingle"]
        process = self.start("worker", "-n", f"{name}@test", "-l", "info", "-c", "2", *quick, *flags)
        eventually(lambda: f"{name}@test ready." in self.log() or process.poll() is not None)
        assert process.poll() is None, self.log()
        return process

    def kill(self, process):
        """Kill a worker together with the processes of its pool."""
        if process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def task(self, name, *args, **kwargs):
        return self.app.signature(name, args, kwargs)

    def journal(self, containing=""):
        return [line for line in self._journal.read_text().splitlines() if containing in line]

    def log(self):
        return (self.folder / "log").read_text() if self._processes else ""
