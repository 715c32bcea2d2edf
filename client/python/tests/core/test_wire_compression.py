import asyncio
import os
import threading

import pytest

from waystation import Client, InvalidArgumentError, _wire_compression
from waystation._wire_compression import WireCompression

TEXT = b"def main(): pass\n" * 1000
FAR = "node.example:7401"


def compresses(compression, address=FAR, body=TEXT):
    return asyncio.run(compression.compress(address, body)) is not None


def test_only_large_text_for_another_machine_is_compressed_by_default():
    default = WireCompression(None)
    assert compresses(default)
    assert not compresses(default, body=TEXT[:1000])
    assert not compresses(default, body=bytes(range(256)) * 40)
    assert not compresses(default, "127.0.0.1:7401")
    assert compresses(WireCompression(True), "127.0.0.1:7401")
    assert not compresses(WireCompression(False))
    with pytest.raises(InvalidArgumentError, match="wire_compression"):
        Client(wire_compression="gzip")


def test_compression_resumes_after_a_burst_and_after_a_refusal(monkeypatch):
    now = 0.0
    monkeypatch.setattr(_wire_compression, "monotonic", lambda: now)
    compression = WireCompression(None)
    assert [compresses(compression, body=bytes(6 << 20)) for _ in range(4)] == [True, True, True, False]
    now += 1
    compression.refused(FAR)
    assert not compresses(compression)
    assert compresses(compression, "other.example:7401")
    now += 60
    assert compresses(compression)


def test_packets_arrive_unchanged(team, repo):
    contents = [TEXT, b"small", os.urandom(10_000), TEXT * 400, *(TEXT[n:] for n in range(50))]
    seen, complete = [], threading.Event()

    def keep(packet):
        seen.append(packet.content)
        if len(seen) == len(contents):
            complete.set()

    with team.client(wire_compression=True) as relay:
        relay.publish_batch(repo, contents)
        relay.work("keep", keep, stop=complete, exit_when_empty=60)
        relay.work("keep", keep, exit_when_empty=1.0)  # collects any surplus packet
    assert seen == contents
