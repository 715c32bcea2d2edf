"""The shop, with a command that makes a signal arrive while the client's IO thread runs."""

import signal

from celery.worker.control import control_command
from shop import app

from waystation import _runtime

__all__ = ["app"]


@control_command()
def quit_during_io(state):
    _runtime.current().loop.call_soon_threadsafe(signal.raise_signal, signal.SIGQUIT)
