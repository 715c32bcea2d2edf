import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from production import Nodes, Team


def pytest_configure(config: pytest.Config) -> None:
    """Start the service that runs the clusters, unless `go test` has already started it."""
    if "TEST_CLUSTERS" not in os.environ:
        command, root = ["go", "run", "./systemtest/production/serve"], Path(__file__).parents[3]
        service = subprocess.Popen(command, cwd=root, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        config.add_cleanup(service.communicate)
        os.environ.update(json.loads(service.stdout.readline()))


@pytest.fixture
def team() -> Team:
    return Team()


@pytest.fixture
def nodes() -> Iterator[Nodes]:
    """Let a test kill nodes, and restart them after the test."""
    yield Nodes()
    Nodes().start()
