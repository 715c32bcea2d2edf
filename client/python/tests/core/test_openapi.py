"""Tests a client that the tool openapi-python-client generates from the node's OpenAPI file."""

import importlib
import io
import json
import re
import ssl
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from production import Team

GUIDE = Path(__file__).parents[4] / "docs/guides/http.md"


@pytest.mark.timeout(300)
def test_a_generated_client_sends_and_works(team: Team, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "openapi.json").write_text(json.dumps(team.request("GET", "/openapi.json")))
    (settings,) = re.findall(r"content_type_overrides:[^`]+", GUIDE.read_text())
    (tmp_path / "settings.yaml").write_text(settings + "post_hooks: []")
    flags = ["--path=openapi.json", "--config=settings.yaml", "--meta=none", "--fail-on-warning"]
    subprocess.run([sys.executable, "-m", "openapi_python_client", "generate", *flags], cwd=tmp_path, check=True)
    monkeypatch.syspath_prepend(tmp_path)
    from waystation_client import AuthenticatedClient, models, types

    def call(name: str, *path: str, **options: Any) -> Any:
        return importlib.import_module(f"waystation_client.api.default.{name}").sync(*path, client=client, **options)

    tls = ssl.create_default_context(cafile=team.ca)
    with AuthenticatedClient(f"https://{team.http[0]}", team.key, verify_ssl=tls) as client:
        packet = models.CodePacketInput(text="größe", priority=models.CodePacketInputPriority.HIGH)
        assert call("publish", "acme/api", body=packet).sequence == "1"
        assert call("publish", "acme/api", body=types.File(io.BytesIO(b"\xff"))).sequence == "2"
        assert call("publish_webhook", "acme/api", body=types.File(io.BytesIO(b"a=1"))).sequence == "3"
        assert [p.content for p in call("read_packets", "acme/api").packets] == ["Z3LDtsOfZQ==", "/w==", "YT0x"]

        (got,) = call("pull", "keep", body=models.PullBody(max_=1, wait_ms=30_000)).deliveries
        lease = {"repo_id": got.repo_id, "sequence": got.sequence, "lease_token": got.lease_token}
        call("write_output", "keep", body=models.WriteOutputBody(**lease, text="größe"))
        done = models.SettlementInput(**lease, outcome=models.SettlementInputOutcome.DONE)
        call("settle", "keep", body=models.SettleBody(settlements=[done]))
        assert '"state":"done"' in call("read_output", "acme/api", got.sequence, group="keep")
        assert call("send_to_stream", "gone", body=types.File(io.BytesIO())).error.code == "NOT_FOUND"
        assert call("get_group", "typo").error.field == "group"
        assert len(call("describe_cluster").nodes) == 3
