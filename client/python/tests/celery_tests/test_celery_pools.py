"""Tests of Celery with each worker pool, with Django and with Flower."""

import contextlib
import http.client
import json
import subprocess
import sys

import pytest
from celery import chord
from celery_site import Site, eventually, long_test
from production import free_address

from waystation.celery import _tested

WAIT = 60

pytestmark = [long_test, pytest.mark.timeout(300)]


@pytest.mark.parametrize("pool", _tested.POOLS)
def test_a_django_application_on_every_pool(team, tmp_path, pool):
    with Site(team.url, tmp_path, module="django_shop") as site:
        worker = site.worker("w", "-P", pool, "-c", "4", "-E", mingle=True)
        assert (site.task("square", 2) | site.task("square")).delay().get(WAIT) == 16
        assert chord([site.task("square", n) for n in range(30)], site.task("total")).delay().get(WAIT) == 8555
        assert site.task("flaky").delay().get(WAIT) == 2
        assert site.task("own_loop").delay().get(WAIT) is True
        assert site.app.control.ping(["w@test"], timeout=WAIT)
        worker.terminate()
        assert worker.wait(WAIT) == 0
        assert "Traceback" not in site.log()
        assert "not tested" not in site.log()


CALLBACK_THAT_WAITS = """
import asyncio, sys, threading, waystation
entered, leave = threading.Event(), threading.Event()
with waystation.Client(sys.argv[1], key=sys.argv[2], tls=waystation.TLS(sys.argv[3])) as client:
    client.publish_nowait("r", "first").add_done_callback(lambda _: (entered.set(), leave.wait()))
    entered.wait()
    try:
        asyncio.run(asyncio.sleep(0))
    finally:
        leave.set()
    assert client.publish("r", "second").sequence == 2
    assert sys.get_asyncgen_hooks() == (None, None)
"""


@pytest.mark.parametrize(
    "patch", ["import gevent.monkey as m; m.patch_all()", "import eventlet as e; e.monkey_patch()"]
)
def test_greenlets_see_no_event_loop_while_the_client_waits_for_a_lock(team, patch):
    subprocess.run([sys.executable, "-c", patch + CALLBACK_THAT_WAITS, team.address, team.key, team.ca], check=True)


CANCELLED_AT_THE_HANDSHAKE = """
import eventlet; eventlet.monkey_patch()
import asyncio, contextlib, os, ssl, sys, threading, waystation
threading.excepthook = lambda failure: (print(failure, flush=True), os._exit(1))

class Cancelling(ssl.SSLObject):
    def do_handshake(self):
        super().do_handshake()
        tls.sslobject_class = ssl.SSLObject
        for task in asyncio.all_tasks():
            task.cancel()

tls = ssl.create_default_context(cafile=sys.argv[3])
tls.sslobject_class = Cancelling
client = waystation.Client(sys.argv[1], key=sys.argv[2], tls=tls)
with contextlib.suppress(asyncio.CancelledError):
    client.admin.list_groups()
    sys.exit("the request was not cancelled")
client.admin.list_groups()
"""


def test_eventlet_survives_a_connection_that_is_given_up_as_its_handshake_ends(team):
    subprocess.run([sys.executable, "-c", CANCELLED_AT_THE_HANDSHAKE, team.http[0], team.key, team.ca], check=True)


def test_flower_shows_the_lengths_of_queues(team, tmp_path):
    port = int(free_address().rpartition(":")[2])

    def get(path):
        with (
            contextlib.suppress(ConnectionError),
            contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as c,
        ):
            c.request("GET", path, headers={"Authorization": "Basic YTpi"})  # user "a", password "b"
            answer = c.getresponse()
            assert answer.status == 200
            return answer.read().decode()

    with Site(team.url, tmp_path) as site:
        for _ in range(3):
            site.task("add", 1, 1).delay()
        site.start("flower", "--address=127.0.0.1", f"--port={port}", "--basic-auth=a:b")
        queues = json.loads(eventually(lambda: get("/api/queues/length")))["active_queues"]
        assert {queue["name"]: queue["messages"] for queue in queues if queue["messages"]} == {"celery": 3}
        page = get("/broker")
        assert "<td>celery</td>" in page
        assert team.key not in page + site.log()
