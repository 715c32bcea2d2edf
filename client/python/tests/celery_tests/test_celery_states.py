"""Tests of which of a task's stored states the result backend reports."""

import pytest
from celery import states
from celery_site import eventually
from shop import make_app

WAIT = 60


@pytest.mark.parametrize("earlier", [0, 20])
@pytest.mark.parametrize("later", [1, 41])
def test_a_success_is_final_until_it_is_forgotten(team, earlier, later):
    first, second = make_app(team.url).backend, make_app(team.url).backend
    for _ in range(earlier):
        second.store_result("task", None, "PROGRESS")
    first.store_result("task", 1, states.SUCCESS)
    for _ in range(later - 1):
        second.store_result("task", None, "PROGRESS")
    second.mark_as_failure("task", KeyError())
    assert first.get_task_meta("task", cache=False)["status"] == states.SUCCESS
    assert make_app(team.url).AsyncResult("task").get(WAIT) == 1
    first.forget("task")
    second.store_result("task", None, states.STARTED)
    assert first.get_task_meta("task", cache=False)["status"] == states.STARTED


def test_an_expired_state_does_not_uncover_an_earlier_one(team):
    lasting, brief = make_app(team.url).backend, make_app(team.url, result_expires=0.1).backend
    lasting.store_result("failed", None, states.STARTED)
    brief.mark_as_failure("failed", KeyError())
    lasting.store_result("forgotten", 1, states.SUCCESS)
    brief.forget("forgotten")
    with team.client() as relay:
        eventually(lambda: relay.admin.get_namespace(team.namespace)["packets"] == 2)
    for task in ("failed", "forgotten"):
        assert lasting.get_task_meta(task, cache=False)["status"] == states.PENDING
        lasting.store_result(task, None, states.RETRY)
        assert lasting.get_task_meta(task, cache=False)["status"] == states.RETRY
