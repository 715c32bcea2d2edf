import contextlib
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from production import free_address

from waystation._router import xxhash64
from waystation.testing import TemporaryNode


@pytest.fixture
def nodes():
    seed = free_address()
    flags = ["--bootstrap-expect=3", "--partitions=4", f"--join={seed}"]
    nodes = [TemporaryNode(*flags, f"--name=n{n}", *([] if n else [f"--gossip={seed}"])) for n in range(3)]
    with contextlib.ExitStack() as stack, ThreadPoolExecutor() as pool:
        yield list(pool.map(stack.enter_context, nodes))


def test_a_client_with_one_address_survives_a_paused_and_a_killed_node(nodes, stored, eventually):
    repos = [f"r/{n}" for n in range(12)]

    def publish(numbers):
        for n in numbers:
            for repo in repos:
                relay.publish_nowait(repo, b"%d" % n)

    with nodes[0].client(timeout=50) as relay:
        eventually(lambda: relay.admin.describe_cluster()["update"]["safe"])  # wait until the cluster is replicated
        relay.admin.create_group("keep")
        relay.publish("first", b"")
        eventually(lambda: len(relay._transport.addresses) == 3)
        publish(range(100))
        os.kill(nodes[0].pid, signal.SIGSTOP)
        publish(range(100, 200))
        relay.publish_many(("bulk", b"%d" % n) for n in range(2000))
        relay.flush()
        os.kill(nodes[0].pid, signal.SIGCONT)
        publish(range(200, 300))
        nodes[1].stop(kill=True)
        publish(range(300, 400))
        relay.flush()
        assert stored(relay, "bulk") == [b"%d" % n for n in range(2000)]
        for repo in repos:
            assert stored(relay, repo) == [b"%d" % n for n in range(400)]


def test_the_hash_is_that_of_the_nodes():
    assert xxhash64(b"", 0) == 0xEF46DB3751D8E999
    for repo, partitions in {"acme/api": [2, 6], "r": [4, 13], "日本/コード": [8, 13]}.items():
        assert [xxhash64(repo.encode(), seed) >> 60 for seed in (0, 42)] == partitions


def test_names_of_any_length_are_routed_to_their_partition(relay):
    names = ["x" * length for length in (1, 4, 7, 8, 15, 31, 32, 33, 45, 64, 100, 512)]
    for name in names:
        relay.publish(name, b"")
    seed = relay._publishers.get()._router._seed
    for name in names:
        assert xxhash64(name.encode(), seed) * 2 >> 64 == relay.admin.get_repository(name)["partition"]
