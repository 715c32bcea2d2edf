"""Tests of chords whose stored data expires or is deleted before they finish."""

import functools
from copy import deepcopy

import pytest
from celery import chord, group, states
from celery.app.task import Context
from celery.exceptions import ChordError
from celery_site import Site, eventually
from shop import make_app

from waystation import OutcomeUnknownError
from waystation.celery._link import Link


def evict(team, log, group_id):
    with team.client() as relay:
        repo = relay.publish(log, "names the log", id=group_id, unordered=True).repo
        for packet in relay.admin.read_packets(repo, from_=1)["packets"]:
            relay.cancel(repo, packet["sequence"])


def test_a_chord_outlasts_the_results_of_its_parts(team, tmp_path):
    with Site(team.url, tmp_path, result_expires=1) as site:
        site.worker("w", "-P", "solo", "-Q", "celery")
        nested = site.task("add", 1, 1) | group(site.task("add", 1), site.task("add", 2))
        for early in (site.task("add", 1, 1), nested):
            chord([early, site.task("add", 4, 5).set(queue="later")], site.task("note")).delay()
        eventually(lambda: site.log().count("succeeded") == 4)
        site.app.backend.store_result("newest", 1, states.SUCCESS)
        eventually(lambda: not site.app.backend.task_result_exists("newest"))
        site.app.control.add_consumer("later")
        eventually(lambda: len(site.journal("end")) == 2)
        assert set(site.journal("end")) == {"end [2, 9]", "end [[3, 4], 9]"}


def test_a_chord_whose_state_was_deleted_fails_and_says_why(team, tmp_path):
    with Site(team.url, tmp_path) as site:
        result = chord([site.task("add", 1, 1), site.task("add", 2, 2)], site.task("total")).delay()
        evict(team, "celery/chord", result.parent.id)
        site.worker("w", "-P", "solo")
        with pytest.raises(ChordError, match="--retention"):
            result.get(60)


@pytest.mark.parametrize("lost", ["celery/chord-parts", "celery/chord", "celery/group"])
def test_a_chord_that_has_lost_some_of_its_state_fails_and_says_why(team, lost):
    """A chord's logs can be in different partitions, so a disk limit can evict one and leave the others."""
    app = make_app(team.url)
    add = app.signature("add", (1, 1))
    result = chord([add.clone(), add | group(add.clone(), add.clone())], app.signature("total"), app=app).delay()
    with app.connection() as connection, connection.SimpleQueue("celery", no_ack=True) as queue:
        callback = next(found for _ in range(2) if (found := queue.get(timeout=60).payload[2]["chord"]))

    def finish_part(index):
        request = Context(id=f"part-{index}", group=result.parent.id, group_index=index, chord=deepcopy(callback))
        app.backend.on_chord_part_return(request, states.SUCCESS, 2)

    finish_part(0)
    evict(team, lost, result.parent.id)
    if lost == "celery/chord":
        app.backend.add_to_chord(result.parent.id, None)  # the log is no longer empty, but lacks the size
    finish_part(1)
    finish_part(2)
    assert result.state == states.FAILURE
    assert isinstance(result.result, ChordError)
    assert "--disk-bytes" in str(result.result)


@pytest.mark.parametrize("late", ["celery/chord-parts~", "celery/chord~"])
def test_a_chord_completes_if_a_failed_try_to_open_it_is_stored_later(team, monkeypatch, late):
    app, publish, in_doubt = make_app(team.url), Link.publish, []

    def time_out_once(link, repo, *args, **options):
        if repo.startswith(late) and not in_doubt:
            in_doubt.append(functools.partial(publish, link, repo, *args, **options))
            raise OutcomeUnknownError("no receipt")
        return publish(link, repo, *args, **options)

    monkeypatch.setattr(Link, "publish", time_out_once)
    result = chord([app.signature("add", (1, 1)) for _ in range(2)], app.signature("total"), app=app).delay()
    in_doubt[0]()
    with app.connection() as connection, connection.SimpleQueue("celery", no_ack=True) as queue:
        for index, message in enumerate([queue.get(timeout=60) for _ in range(2)]):
            part = {"id": f"part-{index}", "group_index": index, "chord": message.payload[2]["chord"]}
            app.backend.on_chord_part_return(Context(group=result.parent.id, **part), states.SUCCESS, 2)
        assert result.state == states.PENDING
        assert queue.get(timeout=30).payload[0] == [[2, 2]]


def before_each_chord(site, action):
    """Call `action` with the random id of each chord that the site sends."""
    apply_chord = site.app.backend.apply_chord
    site.app.backend.apply_chord = lambda header, *args, **kw: (action(header[0]), apply_chord(header, *args, **kw))


def test_a_chord_whose_log_starts_above_1_completes(team, tmp_path):
    """Every new log does, once the node has forgotten a repository. Here the chord's own log has had an entry."""
    with Site(team.url, tmp_path) as site:
        before_each_chord(site, functools.partial(evict, team, "celery/chord-parts"))
        result = chord([site.task("add", 1, 1), site.task("add", 2, 2)], site.task("total")).delay()
        site.worker("w", "-P", "solo")
        assert result.get(60) == 6


def test_a_chord_fails_if_a_chord_in_its_header_has_lost_its_state(team, tmp_path):
    with Site(team.url, tmp_path) as site:
        total, results, ids = functools.partial(site.task, "total"), [], []
        before_each_chord(site, ids.append)
        for callback in (total(), total() | site.task("add", 1), group(total(), total())):
            inner = chord([site.task("add", 1, 1), site.task("add", 2, 2)], callback)
            results.append(chord([site.task("add", 1, 1), inner], site.task("note")).delay())
            evict(team, "celery/chord", ids[-1])
        site.worker("w", "-P", "solo")
        for result in results:
            eventually(result.ready)
            assert "--disk-bytes" in str(result.result)


def test_a_chord_fails_if_the_results_of_a_chord_in_its_header_are_too_large_together(team, tmp_path):
    with Site(team.url, tmp_path) as site:
        inner = chord([site.task("pad", 3 << 20) for _ in range(3)], site.task("total"))
        result = chord([site.task("add", 1, 1), inner], site.task("note")).delay()
        site.worker("w", "-P", "solo")
        eventually(result.ready)
        assert result.failed()


def test_a_chord_ends_although_its_second_sender_has_died(team, tmp_path, monkeypatch):
    with Site(team.url, tmp_path) as site:
        workflow = chord([site.task("add", 1, 1), site.task("add", 2, 2)], site.task("total"))
        workflow.freeze()
        result = workflow.delay()
        with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
            patch.setattr("waystation.celery._chord.Chord.finish", lambda *_: 1 / 0)
            workflow.delay()
        site.worker("w", "-P", "solo")
        assert result.get(60) == 6
