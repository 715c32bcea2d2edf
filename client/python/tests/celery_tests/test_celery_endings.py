"""Tests of tasks that a shutdown, a crash or a time limit interrupts."""

import os
import signal
import time

import pytest
from celery_site import Site, eventually, long_test

WAIT = 60
ORDERED = {"headers": {"repo": "acme/api"}}

pytestmark = pytest.mark.timeout(300)


def create_queue(team, max_attempts):
    group = {"name": "celery.celery", "repos": ["celery/queue/celery/*"], "max_attempts": max_attempts}
    team.request("POST", "/v1/groups", group | {"order_policy": "skip"})


def count_waiting(site):
    with site.app.connection_for_read() as connection, connection.SimpleQueue("celery") as queue:
        return queue.qsize()


@pytest.mark.parametrize(
    ("how", "options", "cause"),
    [
        ("kill", {}, "WorkerLostError"),
        ("kill", ORDERED, "WorkerLostError"),
        ("hang", {"time_limit": 1}, "TimeLimitExceeded"),
    ],
)
def test_a_task_that_ends_its_process_uses_up_its_attempts(team, tmp_path, how, options, cause):
    create_queue(team, max_attempts=2)
    with Site(team.url, tmp_path, worker_lost_wait=1) as site, team.client() as relay:
        site.worker("w", "-c", "1")
        site.task("crash", how).apply_async(**options)
        eventually(lambda: list(relay.dead_letters("celery.celery")) or len(site.journal("crash")) > 2)
        assert len(site.journal("crash")) <= 2
        (letter,) = relay.dead_letters("celery.celery")
        assert letter["attempts"] == 2 and cause in letter["last_error"]
        assert site.task("add", 1, 1).apply_async(**ORDERED).get(WAIT) == 2


def test_a_task_that_stops_its_worker_uses_an_attempt(team, tmp_path):
    create_queue(team, max_attempts=1)
    with Site(team.url, tmp_path, lease=3600) as site, team.client() as relay:
        worker = site.worker("w", "-c", "1")
        site.task("crash", "memory").delay()
        worker.wait(WAIT)
        (letter,) = relay.dead_letters("celery.celery")
        assert "MemoryError" in letter["last_error"]


@pytest.mark.parametrize("name", ["note", "note_late"])
def test_a_cold_shutdown_returns_an_unfinished_ordered_task_uncharged(team, tmp_path, name):
    create_queue(team, max_attempts=1)
    with Site(team.url, tmp_path, lease=3600) as site:
        first = site.worker("first", "-c", "1")
        results = [site.task(name, n, str(tmp_path / "gate")).apply_async(**ORDERED) for n in range(2)]
        eventually(site.journal)
        eventually(lambda: site.app.control.inspect(["first@test"], timeout=WAIT).active()["first@test"])
        first.send_signal(signal.SIGQUIT)
        first.wait(WAIT)
        (tmp_path / "gate").touch()
        site.worker("second", "-P", "solo")
        results[1].get(WAIT)
        assert site.journal() == ["start 0", "start 0", "end 0", "start 1", "end 1"]


@pytest.mark.parametrize(("name", "options"), [("note_late", {}), ("note_late", ORDERED), ("note", ORDERED)])
@pytest.mark.parametrize("pool", ["gevent", "eventlet"])
@long_test
def test_a_cold_shutdown_returns_the_task_of_a_killed_greenlet(team, tmp_path, pool, name, options):
    create_queue(team, max_attempts=1)
    with Site(team.url, tmp_path, lease=3600) as site:
        first = site.worker("first", "-P", pool)
        result = site.task(name, "only", str(tmp_path / "gate")).apply_async(**options)
        eventually(site.journal)
        first.send_signal(signal.SIGQUIT)
        first.wait(WAIT)
        (tmp_path / "gate").touch()
        site.worker("second", "-P", "solo")
        result.get(WAIT)
        assert site.journal() == ["start only", "start only", "end only"]


@pytest.mark.parametrize("pool", ["gevent", "eventlet"])
@long_test
def test_a_cold_shutdown_whose_signal_interrupts_the_client_ends_the_worker(team, tmp_path, pool):
    with Site(team.url, tmp_path, lease=3600, module="interrupted_shop") as site:
        first = site.worker("first", "-P", pool)
        result = site.task("note", "only", str(tmp_path / "gate")).apply_async(**ORDERED)
        eventually(site.journal)
        site.app.control.broadcast("quit_during_io")
        first.wait(WAIT)
        (tmp_path / "gate").touch()
        site.worker("second", "-P", "solo")
        result.get(WAIT)
        assert site.journal() == ["start only", "start only", "end only"]


@pytest.mark.parametrize("pool", ["gevent", "eventlet"])
@long_test
def test_a_second_signal_that_interrupts_the_client_during_a_soft_shutdown_ends_the_worker(team, tmp_path, pool):
    with Site(team.url, tmp_path, lease=3600, module="interrupted_shop", worker_soft_shutdown_timeout=5) as site:
        first = site.worker("first", "-P", pool)
        result = site.task("note", "only", str(tmp_path / "gate")).apply_async(**ORDERED)
        eventually(site.journal)
        site.app.control.broadcast("quit_during_io")
        eventually(lambda: "Initiating Soft Shutdown" in site.log())
        site.app.control.broadcast("quit_during_io")
        first.wait(WAIT)
        assert "Waiting gracefully for cold shutdown" in site.log()
        (tmp_path / "gate").touch()
        site.worker("second", "-P", "solo")
        result.get(WAIT)
        assert site.journal() == ["start only", "start only", "end only"]


def test_a_cold_shutdown_does_not_fail_the_task_of_a_solo_worker(team, tmp_path):
    with Site(team.url, tmp_path, lease=3600) as site:
        worker = site.worker("first", "-P", "solo")
        result = site.task("note_late", "only", str(tmp_path / "gate")).apply_async(**ORDERED)
        eventually(site.journal)
        worker.send_signal(signal.SIGQUIT)
        eventually(lambda: "Cold shutdown" in site.log())
        (tmp_path / "gate").touch()
        worker.wait(WAIT)
        site.worker("second", "-P", "solo")
        result.get(WAIT)
        assert site.journal("end") == ["end only"]


def test_a_task_that_fails_in_its_second_run_after_an_outage_has_its_failure_stored(team, nodes, tmp_path):
    with Site(team.url, tmp_path, lease=3600) as site:
        site.worker("w", "-c", "2", "-Q", "celery")
        results = [site.task("hang_and_fail", n).apply_async(time_limit=6) for n in range(2)]
        eventually(lambda: len(site.journal("start")) == 2)
        nodes.kill()
        end = time.monotonic() + 8
        eventually(lambda: time.monotonic() > end)
        nodes.start()
        for result in results:
            assert isinstance(result.get(WAIT, propagate=False), KeyError)


def test_an_ordered_task_that_ends_during_a_soft_shutdown_is_acknowledged(team, tmp_path):
    """Celery cancels such a task before it reads the task's outcome."""
    with Site(team.url, tmp_path, lease=3600, worker_soft_shutdown_timeout=10) as site:
        worker = site.worker("w", "-c", "1")
        result = site.task("note", "once", str(tmp_path / "gate")).apply_async(**ORDERED)
        eventually(lambda: site.app.control.inspect(["w@test"], timeout=WAIT).active()["w@test"])
        worker.send_signal(signal.SIGQUIT)
        eventually(lambda: "Initiating Soft Shutdown" in site.log())
        worker.send_signal(signal.SIGSTOP)  # so that the task ends in time on a slow machine too
        (tmp_path / "gate").touch()
        result.get(WAIT)
        eventually(lambda: "succeeded" in site.log())
        worker.send_signal(signal.SIGCONT)
        worker.wait(WAIT)
        assert count_waiting(site) == 0


@pytest.mark.parametrize(("name", "how"), [("tidy", "SIGUSR1"), ("tidy_late", "SIGUSR1"), ("tidy", "SIGTERM")])
def test_a_terminated_ordered_task_keeps_its_repository_until_it_has_cleaned_up(team, tmp_path, name, how):
    with Site(team.url, tmp_path, lease=3600) as site:
        site.worker("w", "-c", "3")
        first = site.task(name, str(tmp_path / "gate")).apply_async(**ORDERED)
        second = site.task("note", "next").apply_async(**ORDERED)
        eventually(site.journal)
        eventually(lambda: site.app.control.inspect(["w@test"], timeout=WAIT).active()["w@test"])
        first.revoke(terminate=True, signal=how)
        eventually(lambda: site.journal("start cleanup"))
        site.task("note", "elsewhere", seconds=1).delay().get(WAIT)  # the next task has time to start too early
        (tmp_path / "gate").touch()
        second.get(WAIT)
        ordered = [line for line in site.journal() if "elsewhere" not in line]
        assert ordered == ["start tidy", "start cleanup", "end cleanup", "start next", "end next"]


def test_a_killed_ordered_task_frees_its_repository(team, tmp_path):
    with Site(team.url, tmp_path, lease=3600) as site:
        site.worker("w")
        first = site.task("note", "killed", str(tmp_path / "never")).apply_async(**ORDERED)
        eventually(lambda: site.app.control.inspect(["w@test"], timeout=WAIT).active()["w@test"])
        first.revoke(terminate=True, signal="SIGKILL")
        assert site.task("add", 1, 1).apply_async(**ORDERED).get(WAIT) == 2


def test_an_ordered_task_keeps_its_repository_when_the_worker_reconnects(team, tmp_path):
    with Site(team.url, tmp_path, lease=3600) as site:
        site.worker("w", "-c", "3")
        results = [site.task("note", n, str(tmp_path / "gate")).apply_async(**ORDERED) for n in range(2)]
        eventually(lambda: site.app.control.inspect(["w@test"], timeout=WAIT).active()["w@test"])
        site.app.control.broadcast("lose_connection")
        eventually(lambda: site.log().count("Connected to") == 2)
        for _ in range(6):  # the pool takes its processes in turn, and must skip the busy one
            site.task("add", 1, 1).delay().get(WAIT)
        (tmp_path / "gate").touch()
        results[1].get(WAIT)
        assert site.journal() == ["start 0", "end 0", "start 1", "end 1"]


def test_a_worker_that_has_reconnected_notices_the_death_of_a_running_task(team, tmp_path):
    with Site(team.url, tmp_path, lease=3600) as site:
        site.worker("w", "-c", "1")
        inspect = site.app.control.inspect(["w@test"], timeout=WAIT)
        site.task("note", "dies", str(tmp_path / "gate")).apply_async(**ORDERED)
        (running,) = eventually(lambda: inspect.active()["w@test"])
        site.app.control.broadcast("lose_connection")
        eventually(lambda: site.log().count("Connected to") == 2)
        os.kill(running["worker_pid"], signal.SIGKILL)
        eventually(lambda: "WorkerLostError" in site.log())
        site.task("note", "next").apply_async(**ORDERED).get(WAIT)


@pytest.mark.parametrize("flags", ["-P prefork", "-P threads", "-P prefork --max-tasks-per-child 1"])
def test_a_warm_shutdown_returns_prefetched_tasks_while_a_task_still_runs(team, tmp_path, flags):
    create_queue(team, max_attempts=1)
    with Site(team.url, tmp_path, lease=3600) as site:
        first = site.worker("first", "-c", "1", *flags.split())
        # Each process that Celery replaces lets one more task wait inside the pool.
        sums = [site.task("add", 1, 1).delay().get(WAIT) for _ in range(2 if "child" in flags else 0)]
        site.task("note_late", "long", str(tmp_path / "gate")).delay()
        eventually(lambda: site.journal("start long"))
        results = [site.task("note", f"prefetched {n}").delay() for n in range(3)]
        eventually(lambda: site.log().count("] received") >= len(sums) + 4)
        first.terminate()
        site.worker("second", "-P", "solo")
        for result in results:
            result.get(WAIT)
        (tmp_path / "gate").touch()
        assert first.wait(WAIT) == 0
        assert len(site.journal("start")) == 4
        assert "Traceback" not in site.log()


@pytest.mark.parametrize("name", ["note", "note_late"])
def test_a_warm_shutdown_acknowledges_a_task_that_has_just_reached_its_process(team, tmp_path, name):
    with Site(team.url, tmp_path, lease=3600) as site:
        worker = site.worker("w", "-c", "1", "-l", "debug")
        inspect = site.app.control.inspect(["w@test"], timeout=WAIT)
        site.task("add", 1, 1).delay().get(WAIT)
        eventually(lambda: not inspect.active()["w@test"])
        (child,) = inspect.stats()["w@test"]["pool"]["processes"]
        os.kill(child, signal.SIGSTOP)  # so that it cannot report the task as accepted
        site.task(name, "once").delay()
        eventually(lambda: inspect.stats()["w@test"]["pool"]["writes"]["total"] == 2)
        worker.terminate()
        eventually(lambda: "Stopping Pool" in site.log())
        os.kill(child, signal.SIGCONT)
        assert worker.wait(WAIT) == 0
        assert site.journal() == ["start once", "end once"]
        assert count_waiting(site) == 0


@pytest.mark.parametrize(
    ("pool", "limit"), [("prefork", "time_limit"), ("prefork", "soft_time_limit"), ("threads", "time_limit")]
)
def test_an_outage_does_not_repeat_a_task_that_no_time_limit_has_ended(team, nodes, tmp_path, pool, limit):
    """With prefork, the task ends while the event loop is blocked. The pool for threads enforces no limit."""
    with Site(team.url, tmp_path, lease=3600) as site:
        worker = site.worker("w", "-c", "1", "-P", pool, "-Q", "celery")
        gate = str(tmp_path / "gate")
        name = "note_unread" if pool == "prefork" else "note_late"
        site.task(name, "once", gate).apply_async(**{limit: 2})
        eventually(site.journal)
        nodes.kill()
        end = time.monotonic() + 4  # longer than the limit, and long enough to count as an outage
        eventually(lambda: time.monotonic() > end)
        nodes.start()
        (tmp_path / "gate").touch()
        eventually(lambda: "succeeded" in site.log())
        (tmp_path / "resume").touch()
        assert site.task("add", 1, 1).delay().get(WAIT) == 2
        worker.terminate()
        assert worker.wait(WAIT) == 0
        assert "time limit" not in site.log()
        assert site.journal() == ["start once", "end once"]
        assert count_waiting(site) == 0


def test_a_task_that_the_time_limit_ends_after_an_outage_runs_again(team, nodes, tmp_path):
    with Site(team.url, tmp_path, lease=3600) as site:
        site.worker("w", "-c", "1", "-Q", "celery")
        site.task("note_unread", "twice", str(tmp_path / "never")).apply_async(time_limit=2)
        eventually(site.journal)
        nodes.kill()
        eventually(lambda: "has no stream" in site.log())
        end = time.monotonic() + 6
        eventually(lambda: time.monotonic() > end)
        nodes.start()
        (tmp_path / "resume").touch()
        eventually(lambda: len(site.journal("start twice")) == 2)
