"""Tests how a worker handles responses that a real node sends rarely or never."""

import random
from types import SimpleNamespace

import pytest

from waystation import _proto
from waystation._work.calls import Single
from waystation._work.checksum import crc32c
from waystation._work.options import StreamOptions
from waystation._work.outcomes import PLAIN_DONE
from waystation._work.response import Response
from waystation._work.session import Session


def response(verifies=True, **fields):
    return Response(_proto.WorkResponse(**fields).SerializeToString(), SimpleNamespace(verifies=verifies))


def delivery(repo, sequence, content=b"x", **fields):
    packet = {"repo_id": repo, "content": content, "content_crc32c": crc32c(content), **fields}
    return {"packet": packet, "sequence": sequence, "lease_token": 1, "lease_ms": 30_000}


@pytest.mark.parametrize("verifies", [True, False])
def test_each_packet_gets_its_own_content_and_a_damaged_one_gets_none(verifies):
    rng = random.Random(1)
    for _ in range(300):
        contents = [rng.randbytes(rng.choice([0, 1, 1, 9, 9, 100, 100, 20_000])) for _ in range(rng.randint(1, 6))]
        crcs = [rng.choices([crc32c(c), None, crc32c(c) ^ 1], [10, 1, 1])[0] for c in contents]
        deliveries = [delivery(rng.choice("ab"), n + 1, c, content_crc32c=crcs[n]) for n, c in enumerate(contents)]
        packets = [packet for grant in response(verifies, deliveries=deliveries).grants for packet in grant.packets]
        for packet, content, crc in zip(packets, contents, crcs, strict=True):
            readable = Single(print).unpack([packet]) is None
            assert readable == (not verifies or crc in (None, crc32c(content)))
            assert not readable or packet.content == content


def test_a_field_that_only_some_deliveries_have_stays_with_them():
    deliveries = [{**delivery(repo, 1), "lease_expires_at": {"seconds": 9, "nanos": 5 * 10**8}} for repo in "abc"]
    assert [grant.expiry for grant in response(deliveries=deliveries).grants] == [9.5] * 3
    deliveries[0]["lease_expires_at"]["nanos"] = 0
    deliveries[1]["starts_first"] = deliveries[2]["redelivered"] = True
    decoded = response(deliveries=deliveries)
    assert [(grant.starts_first, grant.redelivered) for grant in decoded.grants] == [(0, 0), (1, 0), (0, 1)]
    assert [grant.expiry for grant in decoded.grants] == [9, 9.5, 9.5]


class Idle(Session):
    def credit(self):
        return 1

    def paused_for(self, now):
        return 0

    def offer(self, now):
        pass


def test_each_settlement_is_resent_until_it_has_one_final_answer():
    for seed in range(200):
        rng, session = random.Random(seed), Idle(StreamOptions("g"))
        session.report_all = True
        packets = [(repo, sequence) for repo in "ab" for sequence in range(120, 135)]  # varints grow at 128
        session.on_response(response(deliveries=[delivery(*packet) for packet in packets]), 0)
        received, answered, reported = [], [], []
        for step in range(300):
            now = step / 100
            if lane := session.pop_runnable(now):
                lane.running = [lane.queue.popleft() for _ in range(min(rng.randint(1, 9), len(lane.queue)))]
                session.running += 1
                session.finish(lane, [PLAIN_DONE] * len(lane.running))
                session.schedule(lane, now)
            if rng.random() < 0.05:
                session.first_request(now)
                received = []
            session.tick(now)
            if rng.random() < 0.5:
                request = _proto.WorkRequest.FromString(session.next_request(now) or b"")
                renewals = [{"repo_id": entry.repo_id, "lease_token": 1} for entry in request.renewals]
                session.on_response(response(renewals=renewals), now)
                entries = request.settlements
                assert all((entry.lease_token, entry.outcome) == (1, 1) for entry in entries)
                received += [(entry.repo_id, entry.sequence) for entry in entries]
            answers = []
            for _ in range(min(rng.randrange(6), len(received))):
                repo, sequence = received.pop(0 if rng.random() < 0.8 else rng.randrange(len(received)))
                answers.append({"repo_id": repo, "sequence": sequence})
                if rng.random() < 0.1:
                    answers[-1]["error"] = {"code": "UNAVAILABLE"}
                else:
                    answered.append((repo, sequence))
            reported += [report[:2] for report in session.on_response(response(settlements=answers), now)]
            if not session.ledger.lanes:
                break
        assert reported == answered, seed
        assert sorted(answered) == packets, seed
        assert session.settled and not session.ledger.lanes, seed


def test_an_old_renewal_does_not_confirm_a_late_delivery():
    session, expiry = Idle(StreamOptions("g")), {"lease_expires_at": {"seconds": 30}}
    session.on_response(response(deliveries=[delivery("r", 1) | expiry]), 0)
    lane = session.pop_runnable(0)
    assert lane
    lane.running = [lane.queue.popleft()]
    session.running += 1
    session.tick(10)
    session.finish(lane, [PLAIN_DONE])
    assert _proto.WorkRequest.FromString(session.next_request(10) or b"").renewals
    session.on_response(response(settlements=[{"repo_id": "r", "sequence": 1}]), 10)

    session.on_response(response(deliveries=[delivery("r", 2) | expiry]), 100)
    session.tick(100)
    assert _proto.WorkRequest.FromString(session.next_request(100) or b"").renewals
    renewed = response(renewals=[{"repo_id": "r", "lease_token": 1}])
    session.on_response(renewed, 100)
    assert session.pop_runnable(100) is None
    session.on_response(renewed, 100)
    assert session.pop_runnable(100)


def test_packets_that_join_an_old_lease_wait_for_a_renewal_even_beside_a_new_lease():
    session = Idle(StreamOptions("g"))
    new, old = ({"lease_expires_at": {"seconds": seconds}} for seconds in (130, 101))
    session.on_response(response(deliveries=[delivery("new", 1) | new, delivery("old", 1) | old]), 100)
    assert session.pop_runnable(100).repo == "new"
    assert session.pop_runnable(100) is None
    renewals = _proto.WorkRequest.FromString(session.next_request(100)).renewals
    assert [renewal.repo_id for renewal in renewals] == ["old"]
