"""Tests of the Celery features that applications use, with one prefork worker."""

import threading
import time
import uuid
from datetime import UTC, datetime, timedelta

import pytest
from celery import chain, chord, group, states
from celery.exceptions import ChordError, TaskRevokedError, TimeoutError
from celery_site import Site, eventually
from production import Team

from waystation import OutcomeUnknownError
from waystation.celery._link import Link

WAIT = 60


@pytest.fixture(scope="module")
def team():
    return Team()


@pytest.fixture(scope="module")
def site(team, tmp_path_factory):
    with Site(team.url, tmp_path_factory.mktemp("site")) as site:
        site.early = site.task("add", 1, 1).delay()
        site.worker("w", "-E", "-c", "3", mingle=True)
        yield site


def test_a_task_that_was_sent_before_any_worker_ran(site):
    assert site.early.get(WAIT) == 2


def test_a_failure_is_raised_at_the_caller(site):
    result = site.task("fail").delay()
    with pytest.raises(KeyError, match="no such order"):
        result.get(WAIT)
    assert "no such order" in result.traceback


def test_retries(site):
    assert site.task("flaky").delay().get(WAIT) == 2


def test_states_are_reported_in_order_and_can_be_forgotten(site):
    seen = []
    result = site.task("progress", 40).delay()
    assert result.get(WAIT, on_message=seen.append) == "finished"
    assert [meta["result"] for meta in seen] == [*({"step": step} for step in range(40)), "finished"]
    assert site.app.AsyncResult(result.id).state == states.SUCCESS
    result.forget()
    assert site.app.AsyncResult(result.id).state == states.PENDING


def test_waiting_for_an_unknown_task_times_out(site):
    with pytest.raises(TimeoutError):
        site.app.AsyncResult("unknown").get(0.1)


def test_a_task_id_can_be_used_twice(site):
    for label in ("twice-1", "twice-2"):
        site.task("note", label).apply_async(task_id="twice")
    eventually(lambda: len(site.journal("end twice")) == 2)


def test_a_delayed_task_waits_at_the_node_and_holds_up_no_other(site):
    site.task("note", "in an hour").apply_async(countdown=3600)
    site.task("note", "in a month").apply_async(countdown=30 * 86400)
    sent = time.time()
    assert site.task("note", "soon").apply_async(countdown=0.5).get(WAIT) >= sent + 0.5
    assert site.app.control.inspect(["w@test"], timeout=WAIT).scheduled() == {"w@test": []}
    assert not site.journal("in a")


@pytest.mark.parametrize("settings", [{}, {"timezone": "Asia/Tokyo", "enable_utc": False}])
def test_an_eta_without_a_time_zone_is_utc_and_waits_at_the_node(tmp_path, monkeypatch, settings):
    monkeypatch.setenv("TZ", "JST-9")  # the worker's local time
    team = Team()
    with Site(team.url, tmp_path, **settings) as site:
        site.worker("w", "-P", "solo")
        now = datetime.now(UTC)
        in_an_hour, soon = (now.replace(tzinfo=None) + timedelta(seconds=seconds) for seconds in (3600, 0.5))
        for eta in (in_an_hour, in_an_hour.isoformat(), f"{now + timedelta(days=1):%Y-%m-%d}T24:00:00"):
            site.task("note", "later").apply_async(eta=eta)
        assert site.task("note", "soon").apply_async(eta=soon).get(WAIT) >= now.timestamp() + 0.5
        assert site.app.control.inspect(["w@test"], timeout=WAIT).scheduled() == {"w@test": []}
        assert not site.journal("later")
        groups = team.request("GET", "/v1/groups?counts=true")["groups"]
        assert sum(int(group["counts"].get("delayed", 0)) for group in groups) == 3


def test_an_expired_task_is_revoked(site):
    with pytest.raises(TaskRevokedError):
        site.task("add", 1, 1).apply_async(countdown=0.3, expires=0.1).get(WAIT)


def test_chain_group_and_chord(site):
    add, total = (lambda *args: site.task("add", *args)), site.task("total")
    assert chain(add(1, 2), add(3)).delay().get(WAIT) == 6
    results = group(add(n, n) for n in range(20)).delay()
    assert results.get(WAIT) == list(range(0, 40, 2))
    results.save(backend=site.app.backend)
    assert site.app.GroupResult.restore(results.id, app=site.app).get(WAIT) == list(range(0, 40, 2))
    assert chord([add([n], []) for n in range(30)], add([])).delay().get(WAIT) == [[n] for n in range(30)]
    assert chord([chord([add(1, 1), add(2, 2)], total.clone()), add(3, 3)], total).delay().get(WAIT) == 12


def test_a_chord_keeps_the_shape_of_its_header(site):
    def add(*args):
        return site.task("add", *args)

    assert chord([add(0, 1), add(1, 1) | group(add(1), add(2))], add([])).delay().get(WAIT) == [1, [3, 4]]
    assert chord((add(n, n) for n in range(3)), add([]), app=site.app).delay().get(WAIT) == [0, 2, 4]


def test_a_saved_group_can_be_deleted(site):
    results = group(site.task("add", 1, 1)).delay().save(backend=site.app.backend)
    results.delete(backend=site.app.backend)
    assert site.app.GroupResult.restore(results.id, app=site.app) is None


def test_a_failed_part_fails_the_chord(site):
    result = chord([site.task("add", 1, 1), site.task("fail")], site.task("total")).delay()
    with pytest.raises(KeyError, match="no such order"):
        result.get(WAIT)
    with pytest.raises(ChordError, match="no such order"):
        site.app.AsyncResult(result.id).get(WAIT)


def test_routing_by_topic_and_broadcast(site):
    # This sender does not declare the queue `europe`, so routing must use the binding that the worker has stored.
    with site.app.connection_for_write() as connection:
        for key in ("us.ny", "eu.de.berlin"):
            route = {"exchange": "orders", "routing_key": key, "declare": [], "connection": connection}
            result = site.task("note", f"route {key}").apply_async(**route)
    result.get(WAIT)
    assert site.journal("end route") == ["end route eu.de.berlin"]
    assert site.task("add", 2, 3).apply_async(queue="everyone").get(WAIT) == 5


@pytest.mark.parametrize(("name", "protocol"), [("note", 2), ("note_late", 2), ("note", 1)])
def test_tasks_of_a_repository_run_in_order_and_one_at_a_time(site, tmp_path, monkeypatch, name, protocol):
    monkeypatch.setattr(site.app.amqp, "create_task_message", site.app.amqp.task_protocols[protocol])
    label, gate = uuid.uuid4().hex, tmp_path / "gate"
    results = [site.task(name, f"{label} {n}", str(gate)).apply_async(headers={"repo": "acme/api"}) for n in range(5)]
    eventually(lambda: site.journal(f"start {label} 0"))
    site.task(name, "elsewhere", seconds=0.3).apply_async(headers={"repo": "acme/web"}).get(WAIT)
    gate.touch()
    results[-1].get(WAIT)
    assert site.journal(label) == [f"{event} {label} {n}" for n in range(5) for event in ("start", "end")]


def test_a_task_keeps_its_repository_when_another_task_with_its_id_ends(site, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    site.task("note", "namesake", str(first)).apply_async(task_id="shared")
    site.task("note", "sharing 0", str(second)).apply_async(task_id="shared", headers={"repo": "shared"})
    last = site.task("note", "sharing 1").apply_async(headers={"repo": "shared"})
    eventually(lambda: site.journal("start namesake") and site.journal("start sharing 0"))
    first.touch()
    eventually(lambda: site.journal("end namesake"))
    site.task("note", "meanwhile", seconds=1).delay().get(WAIT)
    second.touch()
    last.get(WAIT)
    assert site.journal("sharing") == [f"{event} sharing {n}" for n in range(2) for event in ("start", "end")]


def test_a_rejected_task_is_requeued_or_becomes_a_dead_letter(site, team):
    refused = site.task("refuse", "refused").delay()
    with team.client() as relay:
        (letter,) = eventually(lambda: list(relay.dead_letters("celery.celery")))
        unknown = site.app.send_task("missing")
        error = f"the task missing[{unknown.id}] was rejected: the worker has no task of this name"
        eventually(lambda: error in [dead["last_error"] for dead in relay.dead_letters("celery.celery")])
    assert letter["reason"] == "rejected"
    # Older versions of Celery send no task_failure for a Reject, and leave the task pending.
    cause = "not now" if refused.failed() else "worker's log"
    assert f"refuse[{refused.id}]" in letter["last_error"] and cause in letter["last_error"]
    assert site.journal("refused") == ["refused"] * 2


def test_inspect_and_revoke(site, tmp_path):
    running = site.task("note", "revoked", str(tmp_path / "never")).delay()
    eventually(lambda: site.journal("start revoked"))
    active = site.app.control.inspect(["w@test"], timeout=WAIT).active()
    assert [task["id"] for task in active["w@test"]] == [running.id]
    running.revoke(terminate=True)
    with pytest.raises(TaskRevokedError):
        running.get(WAIT)
    assert site.start("inspect", "ping", "-d", "w@test", "-t", str(WAIT)).wait() == 0


def test_events_reach_a_monitor(site):
    succeeded = []
    with site.app.connection_for_read() as connection:
        receiver = site.app.events.Receiver(
            connection, {"task-succeeded": lambda event: succeeded.append(event["uuid"])}
        )
        events = receiver.itercapture(timeout=WAIT)
        next(events)  # wait for a heartbeat event, which proves that the receiver is connected
        result = site.task("add", 1, 2).delay()
        for _ in events:
            if result.id in succeeded:
                break
    assert result.id in succeeded


def test_beat(site):
    beat = site.start("beat", "--schedule", str(site.folder / "schedule"))
    eventually(lambda: len(site.journal("end beat")) >= 2)
    site.kill(beat)


def test_only_queues_have_groups(site, team):
    with team.client() as relay:
        assert [group["name"] for group in relay.admin.list_groups()["groups"]] == ["celery.celery", "celery.europe"]


def test_threads_can_send_and_wait(site):
    sums = {}
    threads = [
        threading.Thread(target=lambda n=n: sums.update({n: site.task("add", n, n).delay().get(WAIT)}))
        for n in range(8)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sums == {n: 2 * n for n in range(8)}


def test_a_broadcast_task_runs_once_although_its_first_receipt_was_lost(site, monkeypatch):
    label, publish, lost = uuid.uuid4().hex, Link.publish, []

    def lose_first_receipt(link, repo, content, *args, **options):
        sequence = publish(link, repo, content, *args, **options)
        if not lost and b"everyone" in content and b'"task"' in content:
            lost.append(sequence)
            raise OutcomeUnknownError("the receipt was lost")
        return sequence

    monkeypatch.setattr(Link, "publish", lose_first_receipt)
    site.task("note", label).apply_async(queue="everyone").get(WAIT)
    site.task("note", "later", seconds=1).apply_async(queue="everyone").get(WAIT)
    assert lost
    assert site.journal(f"start {label}") == [f"start {label}"]
