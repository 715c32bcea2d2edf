"""A request that blocks the worker's event loop from the start of its task until the file `resume` exists."""

import os
import time
from pathlib import Path

from celery.worker import request


class Request(request.Request):
    def on_accepted(self, *details):
        super().on_accepted(*details)
        while not Path(os.environ["SHOP_JOURNAL"]).with_name("resume").exists():
            time.sleep(0.01)
