import asyncio
import os
import signal
import threading
import unicodedata

import pytest

from waystation import Client, ClosedError, FencedError, InvalidArgumentError, UnsentError


def numbers(count):
    return [b"%d" % n for n in range(count)]


def in_turn(repo, repos, count):
    return ((f"{repo}/{n}", content) for content in numbers(count) for n in range(repos))


@pytest.mark.parametrize("options", [{}, {"window": 1}, {"window_bytes": 1000}, {"producer": "stable"}])
def test_each_repository_keeps_its_order_among_other_calls(team, repo, stored, options):
    count = 20 if options else 600
    with team.client(**options) as relay:
        relay.publish_nowait(repo + "/0", "before")
        assert relay.publish_many(in_turn(repo, 10, count)) == 10 * count
        assert relay.publish_many([]) == 0
        relay.publish(repo + "/0", "after")
        assert stored(relay, repo + "/0") == [b"before", *numbers(count), b"after"]
        assert [stored(relay, f"{repo}/{n}") for n in range(1, 10)] == [numbers(count)] * 9


def test_options_spellings_and_large_packets(team, relay, repo, stored):
    names = [unicodedata.normalize(form, f"{repo}größe{n}") for n in range(8) for form in ("NFC", "NFD")]
    packets = [(name, content) for content in ("1", b"2") for name in names]
    packets += [(repo, "a", {"id": "a"}), (repo, "a", {"id": "a"}), (repo, bytes(5 << 20)), (repo, "b")]
    packets += [(repo, "apart", {"unordered": True})]
    assert asyncio.run(team.async_client().publish_many(packets)) == len(packets)
    assert [stored(relay, name) for name in names[::2]] == [[b"1", b"1", b"2", b"2"]] * 8
    assert stored(relay, repo) == [b"a", bytes(5 << 20), b"b"]


def test_threads_share_repositories_while_lanes_are_evicted(team, repo, stored, monkeypatch):
    monkeypatch.setattr("waystation._publisher._MAX_IDLE_LANES", 3)

    def bulk(name):
        relay.publish_many((repo, name + content) for repo, content in in_turn(repo, 20, 40))

    with team.client(window=200) as relay:
        threads = [threading.Thread(target=bulk, args=[name]) for name in (b"a", b"b")]
        for thread in threads:
            thread.start()
        for name, content in in_turn(repo, 20, 40):
            relay.publish_nowait(name, b"c" + content)
        for thread in threads:
            thread.join()
        relay.flush()
        for n in range(20):
            contents = stored(relay, f"{repo}/{n}")
            assert [[c[1:] for c in contents if c[0] == name] for name in b"abc"] == [numbers(40)] * 3


def test_after_a_refusal_each_packet_is_either_stored_or_listed(team, repo, stored):
    read = []

    def packets():
        for name, content in in_turn(repo, 5, 1000):
            read.append((name, content))
            yield name, content, {"id": content.decode(), "kind": "k" * 100 * ((name[-1], content) == ("2", b"30"))}

    with team.client(window=160) as relay:
        with pytest.raises(UnsentError) as unsent:
            relay.publish_many(packets())
        assert len(read) < 1000
        for name in {name for name, _ in read}:
            listed = [id.encode() for failed, id, _ in unsent.value.failures if failed == name]
            assert stored(relay, name) + listed == [content for other, content in read if other == name]
        assert (unsent.value.failures[0][1], unsent.value.failures[0][2].field) == ("30", "kind")
        assert relay.publish_many([(repo + "/2", "later")]) == 1
        assert stored(relay, repo + "/2") == [*numbers(30), b"later"]


@pytest.mark.parametrize("bad", ["ab", ("r",), ("r", 7), (7, ""), ("r", "", "id"), ("r", "", {"idd": "x"})])
def test_the_packets_before_an_invalid_one_are_stored(relay, repo, stored, bad):
    with pytest.raises(InvalidArgumentError):
        relay.publish_many([(repo, "before"), bad, (repo, "after")])
    assert stored(relay, repo) == [b"before"]


def test_a_fenced_or_closed_client_stores_nothing(team, repo, stored):
    with team.client(producer=repo) as older, team.client(producer=repo) as newer:
        older.publish(repo, "1")
        newer.publish(repo, "2")
        with pytest.raises(UnsentError) as unsent:
            older.publish_many([(repo, "refused")])
        assert isinstance(unsent.value.failures[0][2], FencedError)
        assert stored(newer, repo) == [b"1", b"2"]
    with team.client() as unused:
        pass
    with pytest.raises(ClosedError):
        unused.publish_many([(repo, "")])


def test_a_crash_or_a_timeout_loses_and_doubles_nothing(waystation_node, stored):
    def packets():
        for n, packet in enumerate(in_turn("r", 10, 300)):
            if n in (1000, 2000):
                waystation_node.restart(kill=True)
            yield packet

    with waystation_node.client(window=800) as relay:
        relay.admin.create_group("keep")
        assert relay.publish_many(packets()) == 3000
        assert [stored(relay, f"r/{n}") for n in range(10)] == [numbers(300)] * 10
        os.kill(waystation_node.pid, signal.SIGSTOP)
        os.waitpid(waystation_node.pid, os.WUNTRACED)  # wait until all threads of the node have stopped
        with pytest.raises(UnsentError, match="may have been stored"):
            relay.publish_many(in_turn("s", 1, 3), timeout=0.3)
        os.kill(waystation_node.pid, signal.SIGCONT)
        relay.publish_many([("s/0", "3")])
        assert stored(relay, "s/0") == numbers(4)


def test_closing_the_client_ends_a_call_without_a_timeout(nowhere):
    relay = Client(nowhere, timeout=None, window=8)

    def packets():
        yield from [("r", "")] * 2  # the client sends the first packet when it reads the second
        threading.Thread(target=lambda: relay.close(0.05)).start()

    with pytest.raises((UnsentError, ClosedError)):
        relay.publish_many(packets())
