"""Tests of the options and settings that an application brings from Redis or RabbitMQ."""

import ast
import inspect
import json
import subprocess
import sys
from pathlib import Path

import amqp
import kombu
import pytest
from celery_site import Site, eventually
from kombu import Connection
from shop import make_app

SENDER = """
import json, sys, shop
app = shop.make_app(sys.argv[1], **json.loads(sys.argv[2]))
for _ in range(2):
    app.tasks["add"].apply_async((1, 1), priority=json.loads(sys.argv[3]))
"""


def warnings_of_sender(team, priority=None, **settings):
    command = [sys.executable, "-c", SENDER, team.url, json.dumps(settings), json.dumps(priority)]
    return subprocess.run(command, cwd=Path(__file__).parent, check=True, capture_output=True, text=True).stderr


def options_of_redis_and_rabbitmq():
    """Return the options of the installed kombu. Its module for Redis is parsed, since it needs Redis's client."""
    names = set(inspect.signature(amqp.Connection).parameters) - {"kwargs"}
    for module in ("redis.py", "virtual/base.py"):
        for node in ast.walk(ast.parse((Path(kombu.__file__).parent / "transport" / module).read_text())):
            if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "from_transport_options":
                names |= {leaf.value for leaf in ast.walk(node) if isinstance(leaf, ast.Constant)}
    return names


def test_each_option_of_redis_and_rabbitmq_is_obeyed_or_named_in_one_warning(team):
    refused = {"global_keyprefix", "virtual_host"}
    obeyed = {"socket_timeout", "socket_connect_timeout", "read_timeout", "write_timeout", "confirm_publish", "ssl"}
    options = dict.fromkeys(options_of_redis_and_rabbitmq() - refused, 60)
    (warning,) = warnings_of_sender(team, broker_transport_options=options).splitlines()
    named = {word.strip(",.") for word in warning.split()}
    assert {"visibility_timeout", "master_name", "heartbeat"} <= named
    assert options.keys() - named == obeyed


def test_a_worker_logs_one_warning_for_its_broker_and_its_backend(team, tmp_path):
    settings = {
        "broker_transport_options": {"queue_order_strategy": "priority", "max_retries": 50},
        "result_backend_transport_options": {"result_chord_ordered": False, "retry_policy": {"max_retries": 1}},
        "broker_heartbeat": 10,
        "redis_max_connections": 5,
    }
    with Site(team.url, tmp_path, **settings) as site:
        site.worker("w", "-P", "solo")
        (warning,) = [line for line in site.log().splitlines() if "Waystation ignores" in line]
    assert "WARNING" in warning
    for name in ("queue_order_strategy", "result_chord_ordered", "retry_policy", "heartbeat", "redis_max_connections"):
        assert name in warning


@pytest.mark.parametrize(
    ("settings", "count"),
    [({}, 1), ({"broker_transport_options": {"priority_order": "redis", "queue_order_strategy": "round_robin"}}, 0)],
)
def test_a_priority_without_a_chosen_order_is_warned_of_once(team, settings, count):
    lines = warnings_of_sender(team, priority=5, **settings).splitlines()
    assert ["priority_order" in line for line in lines] == [True] * count


def test_the_transport_option_ssl_is_obeyed(team):
    with Connection(team.url.partition("?")[0], transport_options={"ssl": {"ca_certs": team.ca}}) as connection:
        connection.connect()


def test_failures_expire_after_their_own_time(team):
    backend = make_app(team.url, result_failure_expires=1).backend
    backend.mark_as_done("success", 1)
    backend.mark_as_started("failure")
    backend.mark_as_failure("failure", KeyError())
    eventually(lambda: not backend.task_result_exists("failure"))
    assert backend.task_result_exists("success")
