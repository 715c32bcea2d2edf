"""Tests of delayed tasks that are revoked while they wait at the node."""

import time
from types import SimpleNamespace

import pytest
from celery.exceptions import TaskRevokedError
from celery_site import Site

WAIT = 60


def test_a_worker_that_missed_the_revoke_discards_a_delayed_task(team, tmp_path):
    with Site(team.url, tmp_path) as site:
        control = site.app.control

        def send(label, **options):
            return site.task("note", label).stamp(order=label).apply_async(**{"countdown": 0.1, **options})

        revoked = [send("id"), send("ordered", headers={"repo": "acme/api"}), send("list"), send("stamp")]
        kept = [send("kept"), send("kept elsewhere")]
        revoked[0].revoke()
        control.revoke([result.id for result in revoked[1:3]])
        control.revoke_by_stamped_headers({"order": ["stamp"]})
        control.revoke(kept[1].id, destination=["other@test"])
        site.worker("w")
        for result in revoked:
            with pytest.raises(TaskRevokedError):
                result.get(WAIT)
        for result in kept:
            result.get(WAIT)
        assert sorted(site.journal("start")) == ["start kept", "start kept elsewhere"]


def test_an_old_revoke_does_not_apply_to_a_new_task_with_the_same_id(team, tmp_path, monkeypatch):
    with Site(team.url, tmp_path) as site:
        with monkeypatch.context() as patch:
            patch.setattr("waystation.celery._channel.time", SimpleNamespace(time=lambda: time.time() - 3600))
            site.app.control.revoke("nightly")
        site.worker("w")
        assert site.task("add", 1, 1).apply_async(task_id="nightly", countdown=0.1).get(WAIT) == 2


def test_a_revoked_task_ends_when_it_visits_a_worker_during_a_long_delay(team, tmp_path):
    """The task would otherwise outlive the record of its revoke."""
    with Site(team.url, tmp_path) as site, site.app.connection_for_write(transport_options={"eta_lead": 7200}) as early:
        result = site.task("note", "never").apply_async(countdown=3600, connection=early)
        result.revoke()
        site.worker("w")
        with pytest.raises(TaskRevokedError):
            result.get(WAIT)
