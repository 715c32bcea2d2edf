"""Warns of the versions and pools that the tests do not run. This package wraps Celery's internals, which may change.

systemtest/clients/versions.sh runs the tests with each of these versions, and with each of these pools.
"""

from __future__ import annotations

import functools
import logging
from typing import Any

import celery
import kombu
from celery import signals
from celery.concurrency import ALIASES

VERSIONS = ("5.5", "5.6", "5.7")  # of both Celery and kombu
POOLS = ("prefork", "threads", "solo", "gevent", "eventlet")

_WARNING = "Waystation wraps Celery's internals, and is not tested with %s: use one of %s"

logger = logging.getLogger("waystation")  # for the same reason as in _options


@functools.cache
def check_versions() -> None:
    for package in (celery, kombu):
        if ".".join(package.__version__.split(".")[:2]) not in VERSIONS:
            logger.warning(_WARNING, f"{package.__name__} {package.__version__}", ", ".join(VERSIONS))


def _on_worker_ready(sender: Any, **_: Any) -> None:
    pool = f"{type(sender.pool).__module__}:{type(sender.pool).__name__}"
    if sender.connection.transport.driver_type == "waystation" and pool not in map(ALIASES.get, POOLS):
        logger.warning(_WARNING, f"the pool {pool}", ", ".join(POOLS))


signals.worker_ready.connect(_on_worker_ready)
