"""Lets Celery use Waystation as its broker and result backend. See docs/integrations/celery.md.

A queue is a consumer group, and a task is an unordered packet (_queues, _message). A channel's inbox keeps one work
stream for each queue that it consumes, and enforces the prefetch count (_inbox). A worker checks the lease of a
prefetched task before it starts the task (_guard), and records how the task ends (_run).

All other data is kept in logs. A log is a repository without a group: its entries are read without a lease, and they
expire (_log). Logs hold the bindings (_bindings), the broadcasts for remote control and events (_listener), the
revokes (_revoked), and the states of tasks and chords (_backend). So a process that dies leaves nothing to clean up.

Every request goes through a link (_link), which asks _outage how long to retry the request. At the disk limit of
the namespace, _room decides which writes wait.
"""

import kombu.transport
from celery.app.backends import BACKEND_ALIASES

from _waystation_kombu import register

from ._backend import Backend
from ._link import UnsupportedError
from ._transport import Transport

__all__ = ["Backend", "Transport", "UnsupportedError"]

# A bundle has neither the .pth file that registers the transport, nor the entry point that registers the backend.
register(kombu.transport)
BACKEND_ALIASES.setdefault("waystation", "waystation.celery:Backend")
