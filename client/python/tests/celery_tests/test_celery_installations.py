"""Tests of bundles, and of the versions and pools that the project does not test."""

import os
import re
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import celery
import pytest
from celery_site import Site

import waystation

WAIT = 60
HERE = Path(__file__).parent
ROOT = HERE.parents[3]

BUNDLED = """
import importlib.metadata, sys, shop, waystation.celery
from celery.contrib.testing.worker import start_worker
assert not list(importlib.metadata.distributions(name="waystation"))
app = shop.make_app(sys.argv[1])
with start_worker(app, perform_ping_check=False):
    assert app.tasks["add"].delay(1, 2).get(60) == 3
assert "transport:waystation" in app.bugreport()
"""

OTHER_VERSION = """
import sys, shop
sys.modules[sys.argv[2]].__version__ = sys.argv[3]
app = shop.make_app(sys.argv[1])
for _ in range(2):
    exec(sys.argv[4])
"""
USE_BROKER = "app.connection().connect()"
USE_BACKEND = "app.AsyncResult('unknown').state"


def warnings_with(team, package, version, use):
    command = [sys.executable, "-c", OTHER_VERSION, team.url, package, version, use]
    return subprocess.run(command, cwd=HERE, check=True, capture_output=True, text=True).stderr.splitlines()


def test_a_bundle_without_package_metadata_needs_only_the_import(team, tmp_path):
    source, installed = (Path(package.__file__).parents[1] for package in (waystation, celery))
    others = [path for path in installed.iterdir() if "waystation" not in path.name]
    for path in [source / "waystation", source / "_waystation_kombu.py", *others]:
        (tmp_path / path.name).symlink_to(path)
    one_node = replace(team.root, http=team.http[:1], namespace=team.namespace)  # for `bugreport` before Celery 5.7
    command = [sys.executable, "-S", "-c", BUNDLED, one_node.url]
    subprocess.run(command, cwd=HERE, env=os.environ | {"PYTHONPATH": str(tmp_path)}, check=True)


@pytest.mark.parametrize(
    ("package", "version", "use"), [("celery", "5.50.0rc1", USE_BACKEND), ("kombu", "5.4.2", USE_BROKER)]
)
def test_another_version_gets_one_warning_that_names_the_versions_which_the_tests_run(team, package, version, use):
    (warning,) = warnings_with(team, package, version, use)
    assert f"not tested with {package} {version}" in warning
    pins = "".join(
        (ROOT / f).read_text() for f in ("systemtest/clients/versions.sh", "client/python/requirements-dev.txt")
    )
    tested = set(re.findall(rf"(?<![-\w]){package}==(\d+\.\d+)", pins))
    assert set(re.findall(r"\d+\.\d+", warning.replace(version, ""))) == tested


def test_the_installed_versions_and_their_patch_releases_get_no_warning(team):
    patched = f"{celery.VERSION.major}.{celery.VERSION.minor}.99"
    assert not warnings_with(team, "celery", patched, f"{USE_BROKER}; {USE_BACKEND}")


def test_only_a_custom_pool_gets_a_warning(team, tmp_path):
    with Site(team.url, tmp_path, worker_pool="own_pool:Pool") as site:
        site.worker("usual", "-P", "threads")
        site.worker("custom")
        assert site.task("add", 1, 1).delay().get(WAIT) == 2
        (warning,) = [line for line in site.log().splitlines() if "not tested" in line]
    assert "the pool own_pool:Pool" in warning
