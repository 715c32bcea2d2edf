"""The load for all contestants. It generates the packets, checks their arrival and measures the time."""

import os
import time
from collections.abc import Iterator
from dataclasses import dataclass

NUMBER_BYTES = 4


@dataclass
class Job:
    """The parameters of one measurement. contest.go describes the fields."""

    publisher: str
    worker: str
    address: str
    admin: str
    queue: str
    queue_type: str
    streams: int
    cumulative: bool
    ack_every: int
    count: int
    seconds: float
    repos: int
    size: int
    window: int


class Load:
    """Each packet starts with a number. Repository r gets the numbers r, r + repos, r + 2 * repos and so on."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.sent = 0
        self.handled = 0
        self._bodies = [os.urandom(job.size - NUMBER_BYTES) for _ in range(job.repos)]
        self._expected = list(range(job.repos))
        self._sweeps = [0] * job.streams
        self._limit = 0
        self.began = self.ended = (0.0, 0.0)

    def begin(self, count: int = 0) -> None:
        """Start the clock, and allow the given number of additional packets."""
        self._limit = self.sent + count
        self.began = (time.perf_counter(), time.process_time())

    def end(self) -> None:
        """Stop the clock. A contestant calls this before it closes its connection."""
        self.ended = (time.perf_counter(), time.process_time())

    def packets(self, stream: int = 0) -> Iterator[tuple[int, bytes]]:
        """Yield the repository and content of a stream's packets, until the count or the time is reached."""
        repos = range(stream, self.job.repos, self.job.streams)
        while True:
            first = self._sweeps[stream] * self.job.repos
            self._sweeps[stream] += 1
            self.sent += len(repos)
            for repo in repos:
                yield repo, (first + repo).to_bytes(NUMBER_BYTES) + self._bodies[repo]
            if self.sent >= self._limit or time.perf_counter() - self.began[0] > self.job.seconds:
                return

    def sent_to(self, stream: int) -> int:
        return self._sweeps[stream] * len(range(stream, self.job.repos, self.job.streams))

    def handle(self, content: bytes) -> bool:
        """Check that a packet arrives in its repository's order. Return whether all packets have now arrived."""
        number = int.from_bytes(content[:NUMBER_BYTES])
        repo = number % self.job.repos
        if number != self._expected[repo] or len(content) != self.job.size:
            raise SystemExit(f"got packet {number} of {len(content)} bytes, expected packet {self._expected[repo]}")
        self._expected[repo] += self.job.repos
        self.handled += 1
        return self.handled == self.sent
