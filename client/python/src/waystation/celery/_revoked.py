"""Stores revokes on the node, for the tasks that wait there.

Celery's workers keep revokes in memory. That is enough with other brokers, where a worker holds a delayed task from
the start. Here a delayed task goes to any worker when it is due, and that worker may have missed the command.
So the sender of the command also writes one log for each id or stamp, and a worker reads the logs of a delayed task.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from celery import current_app
from kombu import serialization
from kombu.exceptions import DecodeError
from kombu.utils import json
from kombu.utils.functional import maybe_list

from .._errors import WaystationError
from . import _outage
from ._link import Link
from ._log import Log
from ._message import Envelope
from ._room import NoRoomError

_CLOCK_MARGIN = 60.0  # a revoke that is this much older than a task is for an earlier task with that id or stamp

logger = logging.getLogger("waystation.celery")


def store(link: Link, exchange: str, command: Envelope) -> None:
    """Store a remote control command that this process has encoded, if it tells all workers to revoke tasks."""
    try:
        for key in _keys_of_command(command):
            _log(link, exchange, key).append(b"%f" % command["sent_at"], None)
    except NoRoomError as error:
        logger.warning("a revoke is not stored, so only the running workers know it: %s", error.message)


def recall(link: Link, task: Envelope) -> bool:
    """In a worker, report whether a delayed task is revoked. If so, tell Celery, which then discards the task."""
    headers, state = task["headers"], sys.modules.get("celery.worker.state")
    if state is None or not (headers.get("eta") and headers.get("id")):
        return False
    conf = current_app.conf
    if not conf.worker_enable_remote_control or conf.task_serializer == "auth":  # a stored revoke is not signed
        return False
    keys = [str(headers["id"]), *_keys_of_stamps(headers.get("stamps"))]
    try:
        with _outage.policy(_outage.SENDER_TIMEOUT, wait=False):  # short, because it blocks the worker's event loop
            entries = [e for key in keys for e in _log(link, f"{conf.control_exchange}.pidbox", key).read_all()]
        revoked = any(float(entry.content) > float(task["sent_at"]) - _CLOCK_MARGIN for entry in entries)
    except (WaystationError, ValueError) as error:
        logger.warning("check whether the task %s is revoked: %s", headers["id"], error)
        return False
    if revoked:
        state.revoked.add(headers["id"])
    return revoked


def _keys_of_command(envelope: Envelope) -> list[str]:
    try:
        encoding = envelope["content_type"], envelope["content_encoding"]
        command = serialization.loads(envelope["body"], *encoding, force=True)
    except DecodeError:
        return []
    if not isinstance(command, dict) or command.get("destination") or command.get("pattern"):
        return []
    method, arguments = command.get("method"), command.get("arguments") or {}
    if method in ("revoke", "terminate"):
        return [str(task_id) for task_id in maybe_list(arguments.get("task_id")) or ()]
    if method == "revoke_by_stamped_headers":
        stamps = arguments.get("headers")
        if isinstance(stamps, list):  # the command line sends NAME=VALUE
            stamps = dict(str(stamp).split("=")[:2] for stamp in stamps if "=" in str(stamp))
        return _keys_of_stamps(stamps)
    return []


def _keys_of_stamps(stamps: Any) -> list[str]:
    pairs = stamps.items() if isinstance(stamps, Mapping) else ()
    return [json.dumps([name, value]) for name, values in pairs for value in maybe_list(values) or ()]


def _log(link: Link, exchange: str, key: str) -> Log:
    return Log.temporary(link, f"celery/exchange/{quote(exchange, safe='')}/revoked", key)
