import json
import subprocess
import sys
import threading

import pytest
from kombu import Connection

from waystation import (
    TLS,
    Client,
    InvalidArgumentError,
    NotFoundError,
    PermissionDeniedError,
    UnauthenticatedError,
    WaystationError,
)
from waystation._settings import Settings
from waystation._work import pulse_program
from waystation.testing import TemporaryNode


@pytest.fixture(scope="module")
def files(node, tmp_path_factory):
    folder = tmp_path_factory.mktemp("certs")
    for command in (["ca"], ["node", "node"], ["client", "me"]):
        subprocess.run([node.binary, "cert", *command, "--dir", folder], check=True, capture_output=True)
    generated = subprocess.check_output([node.binary, "key", "generate", "--output", "json"])
    (folder / "admin.key").write_text(json.loads(generated)["secret"] + "\n")
    (folder / "admin.key").chmod(0o600)
    return folder


@pytest.fixture(scope="module")
def secured(files):
    flags = {"tls-cert": "node.pem", "tls-key": "node-key.pem", "tls-client-ca": "client-ca.pem"}
    flags["admin-key-file"] = "admin.key"
    with TemporaryNode("--require-keys", *(f"--{flag}={files / name}" for flag, name in flags.items())) as node:
        yield node


@pytest.fixture
def tls(files):
    return TLS(files / "node-ca.pem", files / "me.pem", files / "me-key.pem")


def test_the_variables_of_the_command_line_are_enough(secured, files, monkeypatch):
    monkeypatch.setenv("WAYSTATION_ADDR", secured.address)
    for name, file in {"KEY_FILE": "admin.key", "TLS_CA": "node-ca.pem", "TLS_CLIENT_CERT": "me.pem"}.items():
        monkeypatch.setenv("WAYSTATION_" + name, str(files / file))
    monkeypatch.setenv("WAYSTATION_TLS_CLIENT_KEY", str(files / "me-key.pem"))
    with Client() as relay:
        assert relay.publish("variables", bytes(1 << 20)).sequence == 1
    with Client(tls=True) as relay:
        assert relay.publish("variables", b"").sequence == 2
    for query in "tls=true", f"tls_ca={files / 'node-ca.pem'}":
        with Connection(f"waystation://{secured.address}?{query}") as connection:
            connection.connect()


def test_a_key_is_limited_and_its_file_is_read_again(secured, files, tls, tmp_path, eventually):
    def may_administer():
        try:
            return relay.admin.list_keys()
        except PermissionDeniedError:
            return None

    with Client(secured.address, tls=tls, key_file=files / "admin.key") as root:
        key = root.admin.create_key("sender", allow=["publish"], repos=["mine"], limits={"packets_per_second": 200})
    (tmp_path / "key").write_text(key["secret"])
    with Client(secured.address, tls=tls, key_file=tmp_path / "key") as relay:
        assert [r.sequence for r in relay.publish_batch("mine", [b""] * 700)] == list(range(1, 701))
        with pytest.raises(PermissionDeniedError):
            relay.publish("theirs", b"")
        assert not may_administer()
        (tmp_path / "key").write_text((files / "admin.key").read_text())
        eventually(may_administer)


def test_the_pulse_program_reads_pem_files_as_the_client_does(files, tmp_path):
    names = ["node-ca.pem", "me.pem", "me-key.pem"]
    for name in names:
        (tmp_path / name).write_text((files / name).read_text(), "utf-8-sig")
    script = "import runpy, sys; runpy.run_path(sys.argv[1])['_tls_context'](*sys.argv[2:])"
    subprocess.run([sys.executable, "-P", "-S", "-c", script, pulse_program.__file__, *names], cwd=tmp_path, check=True)


def test_unusable_tls_files_are_reported_once(files, tmp_path, caplog):
    (tmp_path / "ca.pem").write_text((files / "node-ca.pem").read_text())
    settings = Settings(tls=TLS(tmp_path / "ca.pem"))
    (tmp_path / "ca.pem").unlink()
    assert settings.tls_for("127.0.0.1:7401") is settings.tls_for("127.0.0.1:7401")
    assert caplog.text.count("previous TLS configuration stays in use") == 1


def test_a_worker_uses_its_key_and_tls(secured, files, tls):
    stop = threading.Event()

    def handler(packet):
        packet.output.write("live")
        stop.set()
        return packet.text

    with Client(secured.address, tls=tls, key_file=files / "admin.key") as root:
        root.admin.create_namespace("secured")
        secret = root.admin.create_key("only-sends", allow=["publish"])["secret"]
    with Client(secured.address, tls=tls, key_file=files / "admin.key", namespace="secured") as relay:
        relay.admin.create_group("g")
        relay.publish("r", "text")
        relay.work("g", handler, stop=stop)
        events = list(relay.follow("r", 1, group="g"))
        assert ("".join(event.text for event in events), events[-1].result.text) == ("live", "text")
    for key, error in (secret, PermissionDeniedError), ("", UnauthenticatedError):
        with pytest.raises(error):
            Client(secured.address, tls=tls, key=key).work("g", handler)


def test_each_mistake_with_tls_or_keys_is_explained(node, secured, files, tls):
    for address, options, cause in [
        (secured.address, {"tls": tls}, "requires a key"),
        (secured.address, {"tls": True}, "WAYSTATION_TLS_CA"),
        (secured.address, {"tls": TLS(tls.ca)}, "client certificate"),
        (secured.address, {}, "TLS"),
        ("https://" + node.address, {}, "has no TLS"),
    ]:
        with Client(address, **options) as relay, pytest.raises(UnauthenticatedError, match=cause):
            relay.publish("r", b"")


def test_a_failure_of_tls_at_one_node_is_only_that_nodes_outage(node, files):
    with TemporaryNode(f"--tls-cert={files / 'node.pem'}", f"--tls-key={files / 'node-key.pem'}") as good:
        relay = Client(f"{node.address},{good.address}", tls=TLS(files / "node-ca.pem"))
        assert relay.publish("r", b"").sequence == 1
    with relay, pytest.raises(WaystationError) as failure:
        relay.publish("r", b"", timeout=3)
    assert failure.value.retriable


def test_the_grpc_port_is_recognised(node):
    with Client(node.grpc_address) as relay, pytest.raises(WaystationError, match="gRPC port"):
        relay.admin.create_group("g")


def test_namespaces_are_apart(node, repo):
    with node.client() as relay, node.client(namespace="shop") as shop:
        with pytest.raises(NotFoundError, match="shop"):
            shop.publish(repo, b"")
        relay.admin.create_namespace("shop")
        assert relay.publish(repo, b"").sequence == shop.publish(repo, b"").sequence == 1


def test_a_key_leaves_the_machine_only_with_tls():
    assert Settings(key="k").tls_for("node.example:7401")  # this makes no connection
    assert not Settings(key="k").tls_for("[::1]:7401")
    assert not Settings(key="k", tls=False).tls_for("node.example:7401")


@pytest.mark.parametrize(
    ("options", "field"),
    [
        ({"address": ""}, "address"),
        ({"address": "localhost:74010"}, "address"),
        ({"address": "localhost:7401/v1"}, "address"),
        ({"address": "https://localhost", "tls": False}, "tls"),
        ({"tls": TLS(ca="/no/such/file")}, "tls"),
        ({"key": "a\r\nHost: b"}, "key"),
        ({"key_file": "/no/such/file"}, "key_file"),
        ({"namespace": "Shop\n"}, "namespace"),
        ({"compression": "lz4"}, "compression"),
        ({"producer": ""}, "producer"),
        ({"window": 0}, "window"),
    ],
)
def test_a_bad_setting_fails_at_once(options, field):
    with pytest.raises(InvalidArgumentError) as refusal:
        Client(**options)
    assert refusal.value.field == field


def test_a_missing_or_failing_node_is_explained(monkeypatch):
    with pytest.raises(RuntimeError, match="no-such-flag"), TemporaryNode("--no-such-flag"):
        pass
    monkeypatch.setenv("WAYSTATION_BIN", "/no/such/file")
    with pytest.raises(FileNotFoundError, match="go build"):
        TemporaryNode()
