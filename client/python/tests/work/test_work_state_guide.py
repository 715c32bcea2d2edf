"""Runs the programs of docs/guides/state.md, against a node and in a SimulatedGroup."""

import importlib.util
import re
import sys
from datetime import timedelta
from pathlib import Path

import pytest

from waystation import Dead, Retry
from waystation.testing import SimulatedGroup

ROOT = Path(__file__).parents[4]
PUSH = {"commit": "c1", "paths": ["a.py", "Icon\r"]}
COMMENTS = ["a.py has no test in c1"]


def load(name):
    spec = importlib.util.spec_from_file_location(name, ROOT / f"examples/state/{name}.py")
    spec.loader.exec_module(program := importlib.util.module_from_spec(spec))
    return program


def fail_once_in_us(program):
    """Replace `roll_out`, and return the list of the regions for which it is called."""
    regions = []

    def roll_out(version, region):
        regions.append(region)
        if regions == ["eu", "us"]:
            raise Retry("the region is busy")

    program.roll_out = roll_out
    return regions


@pytest.fixture
def serve(waystation_node, stateful):
    """Start a program's handler. Return a function that waits for the next packet of a kind, and returns it."""

    def start(program):
        seen = []

        def handle(packet):
            program.handle(packet)
            seen.append(packet)

        def expect(kind):
            seen.remove(packet := stateful.until(lambda: next((p for p in seen if p.kind == kind), None)))
            return packet

        stateful.start(handle, concurrency=4)
        return expect

    return start


def test_the_test_in_the_guide(monkeypatch):
    monkeypatch.setitem(sys.modules, "orders", load("orders"))
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/state.md").read_text(), re.DOTALL)
    exec(blocks[-1], names := {})
    names["test_an_unpaid_order_is_cancelled"]()


def test_simulated_order_is_shipped_or_refunded():
    group = SimulatedGroup(load("orders").handle)
    for order in "orders/1", "orders/2":
        group.publish(order, json=["tea"], kind="placed")
    group.advance(timedelta(minutes=29))
    group.publish("orders/1", "", kind="paid")
    group.advance(timedelta(minutes=1))
    group.publish("orders/2", "", kind="paid")
    assert [packet.kind for packet in group.packets("orders/1")] == ["placed", "paid"]
    assert [packet.json() for packet in group.packets("warehouse")] == [{"order": "orders/1", "items": ["tea"]}]
    assert [packet.text for packet in group.packets("payments")] == ["orders/2"]


def test_order_is_shipped_or_refunded(stateful, serve):
    expect, publish = serve(orders := load("orders")), stateful.client.publish
    publish("orders/1", json=["tea"], kind="placed")
    publish("orders/1", "", kind="paid")
    assert expect("ship").json() == {"order": "orders/1", "items": ["tea"]}
    orders.PAYMENT_TIME = timedelta(milliseconds=50)
    publish("orders/2", json=["tea"], kind="placed")
    assert expect("timeout").state_json()["status"] == "cancelled"
    publish("orders/2", "", kind="paid")
    assert expect("refund").text == "orders/2"


def test_simulated_review_joins_its_files():
    group = SimulatedGroup(load("reviews").handle)
    group.publish("api/c1", json=PUSH, kind="push")
    group.publish("api/c2", json={"commit": "c2", "paths": []}, kind="push")
    group.advance(timedelta(days=1))
    reviews = [packet.json() for packet in group.packets("chat")]
    assert [(review["push"], review["comments"]) for review in reviews] == [("api/c1", COMMENTS), ("api/c2", [])]
    assert group.state("api/c1") == b""


def test_simulated_review_ends_without_a_file_that_fails():
    def review(commit, path):
        if path == "a.py":
            return ["fine"]
        raise Dead("the file is too long")

    reviews = load("reviews")
    reviews.review = review
    group = SimulatedGroup(reviews.handle)
    group.publish("api/c1", json=PUSH, kind="push")
    group.advance(timedelta(hours=1))
    published = [packet.json() for packet in group.packets("chat")]
    assert published == [{"push": "api/c1", "waiting": 1, "comments": ["fine"]}]


def test_simulated_review_takes_a_huge_push_with_long_comments():
    reviews = load("reviews")
    reviews.review = lambda commit, path: ["\N{FIRE}" * 3000]
    group = SimulatedGroup(reviews.handle)
    group.publish("api/c1", json={"commit": "c1", "paths": [str(n) for n in range(1001)]}, kind="push")
    assert sum(packet.kind == "reviewed" for packet in group.packets("api/c1")) == 1001
    assert (len(group.packets("chat")), group.dead) == (1, [])


def test_simulated_review_of_a_huge_push_loses_only_the_file_that_fails():
    def review(commit, path):
        if path == "7":
            raise Dead("the file is too long")
        return []

    reviews = load("reviews")
    reviews.review = review
    group = SimulatedGroup(reviews.handle)
    group.publish("api/c1", json={"commit": "c1", "paths": [str(n) for n in range(1100)]}, kind="push")
    group.advance(timedelta(hours=1))
    assert [packet.json()["waiting"] for packet in group.packets("chat")] == [1]


def test_review_joins_the_files_of_overlapping_pushes(stateful, serve):
    for push in "api/1", "api/2":
        stateful.client.publish(push, json=PUSH, kind="push")
    expect = serve(load("reviews"))
    reviews = [expect("review").json() for _ in range(2)]
    assert {review["push"]: review["comments"] for review in reviews} == {"api/1": COMMENTS, "api/2": COMMENTS}


def test_simulated_deployment_waits_for_a_week():
    regions = fail_once_in_us(deployments := load("deployments"))
    group = SimulatedGroup(deployments.handle)
    for version in "v1", "v2":
        group.publish("api", version, kind="requested")
        group.advance(timedelta(days=6))
    group.publish("api", "v1", kind="approved")
    assert regions == []
    group.publish("api", "v2", kind="approved")
    group.publish("web", "v3", kind="requested")
    group.advance(timedelta(weeks=2))
    assert regions == ["eu", "us", "us", "asia"]
    assert [packet.text for packet in group.packets("chat")] == ["v2 is live", "nobody approved v3"]


def test_deployment_resumes_or_expires(stateful, serve):
    regions = fail_once_in_us(deployments := load("deployments"))
    expect, publish = serve(deployments), stateful.client.publish
    publish("api", "v1", kind="requested")
    publish("api", "v1", kind="approved")
    assert (expect("message").text, regions) == ("v1 is live", ["eu", "us", "us", "asia"])
    deployments.APPROVAL_TIME = timedelta(milliseconds=50)
    publish("api", "v2", kind="requested")
    assert expect("message").text == "nobody approved v2"
