"""Tests of chords whose stored data expires or is deleted before they finish."""

import pytest
from celery import chord, group, states
from celery.exceptions import ChordError
from celery_site import Site, eventually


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
    with Site(team.url, tmp_path) as site, team.client() as relay:
        result = chord([site.task("add", 1, 1), site.task("add", 2, 2)], site.task("total")).delay()
        repo = relay.publish("celery/chord", "names the log", id=result.parent.id, unordered=True).repo
        for packet in relay.admin.read_packets(repo, from_=1)["packets"]:
            relay.cancel(repo, packet["sequence"])
        site.worker("w", "-P", "solo")
        with pytest.raises(ChordError, match="--retention"):
            result.get(60)
