"""Tests of the transport and the result backend that need no Celery worker."""

import random
import re
import socket
import subprocess
import sys
import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from celery import states
from celery.app.task import Context
from celery_site import eventually
from kombu import Connection, Exchange, Queue
from kombu.exceptions import OperationalError
from shop import make_app

from waystation import NotFoundError, PermissionDeniedError, UnauthenticatedError
from waystation.celery import UnsupportedError, _bindings, _channel, _inbox, _message
from waystation.testing import TemporaryNode

WAIT = 60


@pytest.fixture
def url(team):
    with team.root.client() as root:
        root.admin.update_namespace(team.namespace, retention=60)
    return team.url


@pytest.fixture
def connection(url):
    with Connection(url) as connection:
        yield connection


@pytest.fixture
def closed_address():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


def send(connection, queue, *bodies, **options):
    for body in bodies:
        connection.Producer().publish(body, routing_key=queue, declare=[Queue(queue)], **options)


def consume(connection, *queues, prefetch=None):
    got = []
    connection.Consumer(list(queues), on_message=got.append, prefetch_count=prefetch).consume()
    return got


def drain(connection, count):
    for _ in range(count):
        connection.drain_events(timeout=WAIT)


def test_the_scheme_is_known_without_an_import_and_costs_other_programs_none(url):
    program = (
        "import sys; assert 'waystation' not in sys.modules; import kombu; kombu.Connection(sys.argv[1]).connect()"
    )
    subprocess.run([sys.executable, "-c", program, url], check=True)


@pytest.mark.parametrize("form", ["waystation://{0},{1}{2}", "waystation://{0}{2};waystation://{1}{2}"])
def test_several_addresses(team, closed_address, form):
    url = form.format(closed_address, team.http[0], f"?key={team.key}&tls_ca={team.ca}")
    with Connection(url) as connection, connection.clone() as clone:
        clone.connect()
    assert make_app(url).AsyncResult("unknown").state == states.PENDING


def test_an_unreachable_node_is_kombus_operational_error(closed_address):
    with pytest.raises(OperationalError, match=closed_address):
        Connection(f"waystation://{closed_address}", connect_timeout=0.2).ensure_connection(max_retries=0)


def test_a_wrong_namespace_is_not_retried(team):
    with pytest.raises(NotFoundError, match="typo"):
        Connection(replace(team.root, namespace="typo").url).ensure_connection()


def test_a_key_is_not_shown():
    for url in ("waystation://:secret@a:1,b:2/shop", "waystation://secret@a", "waystation://a?tls=true&key=secret"):
        app = make_app(url)
        assert "secret" not in app.connection().as_uri() + app.backend.as_uri()


def test_a_key_without_admin_sends_and_is_told_which_group_it_needs(tmp_path):
    with TemporaryNode() as probe:
        admin_key = subprocess.check_output([probe.binary, "key", "generate"], text=True).strip()
    (tmp_path / "key").write_text(admin_key)
    with TemporaryNode(f"--admin-key-file={tmp_path / 'key'}") as node, node.client(key=admin_key) as admin:
        command = [
            node.binary,
            "key",
            "create",
            "shop",
            f"--addr={node.grpc_address}",
            f"--key-file={tmp_path / 'key'}",
        ]
        command += ["--allow=publish,read,work", "--repos=celery/*", "--groups=celery.*"]
        key = subprocess.check_output(command, text=True).strip()
        with pytest.raises(UnauthenticatedError):
            Connection(f"waystation://:{key[:-4]}@{node.address}").ensure_connection()
        with Connection(f"waystation://:{key}@{node.address}") as connection:
            send(connection, "mail", "early")
            assert key not in str({**connection.info(), "password": None})  # `celery inspect stats` prints this data
            with connection.clone() as clone:
                assert key in clone.connect().client.as_uri(include_password=True)
            with pytest.raises(
                PermissionDeniedError,
                match=r"group create 'celery.mail' --repos 'celery/queue/mail/\*'",
            ):
                consume(connection, Queue("mail"))
            admin.admin.create_group("celery.mail", repos=["celery/queue/mail/*"])
            got = consume(connection, Queue("mail"))
            drain(connection, 1)
            assert got[0].payload == "early"


@pytest.mark.parametrize(
    ("name", "use"),
    [
        ("headers", lambda url: Exchange("e", type="headers")(Connection(url)).declare()),
        ("x-max-length", lambda url: Queue("q", max_length=5)(Connection(url)).declare()),
        (
            "x-dead-letter-exchange",
            lambda url: Queue("q", queue_arguments={"x-dead-letter-exchange": "e"})(Connection(url)).declare(),
        ),
        ("another exchange", lambda url: Exchange("e")(Connection(url)).bind_to("f")),
        ("global_keyprefix", lambda url: Connection(url, transport_options={"global_keyprefix": "a"}).connect()),
        ("namspace", lambda url: make_app(url, result_backend_transport_options={"namspace": "a"}).backend),
        ("priority_order", lambda url: Connection(url, transport_options={"priority_order": "sqs"}).connect()),
        ("tsl", lambda url: Connection(url + "&tsl=true").connect()),
        ("cert_reqs", lambda url: Connection(url, ssl={"cert_reqs": 0}).connect()),
    ],
)
def test_what_is_not_supported_fails_by_name(url, name, use):
    with pytest.raises(UnsupportedError, match=name):
        use(url)


def test_prefetch_counts_over_all_queues_and_spare_messages_go_to_others(connection):
    send(connection, "a", 1)
    send(connection, "a/b", 2)
    got = consume(connection, Queue("a"), Queue("a/b"), prefetch=1)
    drain(connection, 1)
    with pytest.raises(TimeoutError):
        connection.drain_events(timeout=0.3)
    with connection.clone() as other:
        spare = consume(other, Queue("a"), Queue("a/b"))
        drain(other, 1)
        assert {got[0].payload, spare[0].payload} == {1, 2}
        assert not spare[0].delivery_info["redelivered"]
    got[0].ack()
    drain(connection, 1)
    assert got[1].payload == spare[0].payload


@pytest.mark.parametrize(
    ("options", "urgent"),
    [
        ({}, 9),
        ({"queue_order_strategy": "priority"}, 0),
        ({"priority_order": "redis"}, 0),
        ({"priority_order": "rabbitmq", "priority_steps": [0, 9]}, 9),
    ],
)
def test_urgent_messages_overtake(url, options, urgent):
    with Connection(url, transport_options=options) as connection:
        send(connection, "q", *["plain"] * 20, priority=9 - urgent)
        send(connection, "q", *["urgent"] * 20, priority=urgent)
        got = consume(connection, Queue("q"), prefetch=1)
        for _ in range(20):
            drain(connection, 1)
            got[-1].ack()
        assert [message.payload for message in got].count("urgent") >= 14


def test_an_eta_beyond_the_retention_is_reached_in_hops(connection, monkeypatch):
    eta = datetime.now(UTC) + timedelta(hours=1)
    send(connection, "q", "next hour", headers={"eta": eta.isoformat()})  # the retention is a minute
    monkeypatch.setattr(connection.transport.link, "_longest_delay", 0.2)
    monkeypatch.setattr(_inbox, "_HOP_ABOVE", 0.1)
    eta = datetime.now(UTC) + timedelta(seconds=1.5)
    send(connection, "q", "soon", headers={"eta": eta.isoformat()})
    got = consume(connection, Queue("q"))
    drain(connection, 1)
    assert got[0].payload == "soon"
    assert datetime.now(UTC) > eta - timedelta(seconds=0.1)


def test_counting_purging_and_deleting(connection):
    send(connection, "q", 1, 2, 3)
    queue = Queue("q", Exchange("e"), "key")(connection)
    queue.declare()
    assert queue.queue_declare(passive=True).message_count == 3
    assert queue.purge() == 3
    assert queue.get() is None
    queue.delete()
    with pytest.raises(connection.channel_errors, match="NO_ROUTE"):
        connection.clone().Producer().publish(1, exchange="e", routing_key="key", mandatory=True)


@pytest.mark.parametrize("stem", ["q" * 120, "q" * 121, "q" * 254, "日" * 40, "q" + "日" * 200], ids=len)
def test_queues_with_long_names_stay_apart(connection, stem):
    for end in "ab":
        send(connection, stem + end, end)
    assert [Queue(stem + end)(connection).get(no_ack=True).payload for end in "ba"] == ["b", "a"]


def test_a_deleted_queue_is_created_again_and_the_other_queues_keep_their_messages(team, url, connection):
    got = consume(connection, Queue("kept"), Queue("deleted"))
    send(connection, "kept", "running")
    send(connection, "deleted", "old")
    drain(connection, 2)
    with team.client() as relay:
        relay.admin.delete_group("celery.deleted")
        for message in got:
            if message.payload == "old":
                message.ack()
        send(connection, "deleted", "new")
        while got[-1].payload != "new":
            drain(connection, 1)
    assert [message.payload for message in got].count("running") == 1


def test_a_consumer_restores_a_binding_that_the_node_has_deleted_to_make_room(team, url, connection, monkeypatch):
    monkeypatch.setattr(_bindings, "CHECK_INTERVAL", 0.1)
    got = consume(connection, Queue("q", Exchange("e", "topic"), "a.#"))
    with team.root.client(namespace=team.namespace) as relay:

        def stored():
            return [packet["sequence"] for packet in relay.admin.read_packets("celery/bindings", from_=1)["packets"]]

        def is_evicted():
            relay.publish_many((f"results/{n}", bytes(20_000), {"time_to_live": 600}) for n in range(30))
            return 1 not in stored()

        relay.admin.update_namespace(team.namespace, disk_bytes=1 << 20)
        eventually(is_evicted)
        relay.admin.update_namespace(team.namespace, disk_bytes=1 << 30)
        eventually(stored, timeout=20)
    with connection.clone() as sender:
        sender.Producer().publish("routed", exchange="e", routing_key="a.b", mandatory=True)
    drain(connection, 1)
    assert got[0].payload == "routed"


def test_a_temporary_queue_is_deleted_with_its_connection(connection):
    with connection.clone() as other:
        send(other, "reply", "answer")
        assert Queue("reply", auto_delete=True)(other).declare()
        assert Queue("reply")(other).get(no_ack=True).payload == "answer"
    with pytest.raises(connection.channel_errors, match="NOT_FOUND"):
        Queue("reply")(connection).queue_declare(passive=True)


def test_a_foreign_packet_becomes_a_dead_letter(team, url, connection):
    got = consume(connection, Queue("q"))
    with team.client() as relay:
        relay.publish("celery/queue/q/repo/r", "plain text")
        send(connection, "q", b"\xff\n\x00", headers={"repo": "r"}, serializer="raw")
        drain(connection, 1)
        assert got[0].body == b"\xff\n\x00"
        assert "not a kombu message" in next(iter(relay.dead_letters("celery.q")))["last_error"]


def test_results_expire_and_free_their_space(team, url):
    lasting, brief = make_app(url).backend, make_app(url, result_expires=1).backend
    lasting.store_result("lasting", 1, states.SUCCESS)
    brief.store_result("brief", 1, states.SUCCESS)
    with team.client() as relay:
        eventually(lambda: relay.admin.get_namespace(team.namespace)["packets"] == 1)
    assert brief.get_task_meta("brief", cache=False)["status"] == states.PENDING
    assert brief.get_task_meta("lasting", cache=False)["status"] == states.SUCCESS


@pytest.mark.parametrize("confirm", [True, False])
def test_a_burst_is_delivered_once_and_its_acknowledgements_outlast_the_connection(url, confirm):
    with Connection(url, transport_options={"confirm_publish": confirm}) as connection:
        send(connection, "q", *range(300))
        got = consume(connection, Queue("q"), prefetch=4)
        for n in range(300):
            drain(connection, 1)
            got[-1].ack()
            if n < 250:
                time.sleep(0.001)  # slow down, so that the transport has time to start batching
    assert sorted(message.payload for message in got) == list(range(300))
    with Connection(url) as connection:
        assert Queue("q")(connection).get() is None


def test_a_sender_and_a_reader_of_results_outlast_a_restart(team, nodes):
    app = make_app(team.url)
    for n in range(6):
        if n == 3:
            nodes.restart()
        app.backend.store_result(f"task-{n}", n, states.SUCCESS)
        assert app.AsyncResult(f"task-{n}").get(WAIT) == n


def test_a_group_without_a_filter_does_not_consume_results(team, url):
    backend = make_app(url).backend
    with team.client() as relay:
        relay.admin.create_group("everything")
        backend.store_result("task", 1, states.SUCCESS)
        relay.work("everything", lambda packet: None, repos=["*"], exit_when_empty=0.3)
    assert backend.get_result("task") == 1


def test_a_chord_counts_a_repeated_part_once(url):
    app = make_app(url)
    app.backend.set_chord_size("header", 2)
    with app.connection() as connection, connection.SimpleQueue("celery") as queue:
        for part, callbacks in [(1, 0), (1, 0), (0, 1), (0, 1), (1, 1)]:
            request = Context(id=f"part-{part}", group="header", group_index=part, chord=app.signature("total"))
            app.backend.on_chord_part_return(request, states.SUCCESS, part * 10)
            assert queue.qsize() == callbacks
        assert queue.get(timeout=WAIT).payload[0] == [[0, 10]]


def test_topic_patterns_agree_with_a_regular_expression():
    rng = random.Random(1)
    for _ in range(3000):
        pattern, key = rng.choices("ab*#", k=rng.randint(1, 4)), rng.choices("ab", k=rng.randint(1, 5))
        expected = re.fullmatch("".join(pattern).replace("*", ".").replace("#", ".*"), "".join(key))
        assert _bindings.Binding("e", "topic", ".".join(pattern), "q").matches(".".join(key)) == bool(expected)


def test_the_time_to_live_of_a_queue_starts_when_a_task_is_due(connection, monkeypatch, caplog):
    queue = Queue("q", queue_arguments={"x-message-ttl": 3_600_000})
    due = datetime.now(UTC)
    with monkeypatch.context() as patch:
        patch.setattr(_channel, "time", SimpleNamespace(time=lambda: time.time() - 7200))
        for name, eta in (("stale", None), ("delayed", due.isoformat())):
            headers = {"task": name, "id": "1", "eta": eta, "repo": "in order"}
            connection.Producer().publish(name, routing_key="q", declare=[queue], headers=headers)
    got = consume(connection, queue)
    drain(connection, 1)
    assert [message.payload for message in got] == ["delayed"]
    assert "the task stale[1] is dropped" in caplog.text


def test_a_damaged_message_is_decoded_or_refused():
    envelope = {"headers": {"eta": "2030-01-01T00:00:00+00:00"}, "properties": {"expiration": "5"}, "delivery_info": {}}
    content, rng = _message.encode({**envelope, "sent_at": time.time(), "body": b"x"}), random.Random(1)
    for _ in range(3000):
        at = rng.randrange(len(content))
        try:
            decoded = _message.decode(content[:at] + bytes([rng.randrange(256)]) + content[at + rng.randrange(3) :])
        except ValueError as error:
            assert "not a kombu message" in str(error)
        else:
            _message.seconds_until_due(decoded), _message.has_expired(decoded, None)


def test_the_suggested_command_creates_the_queues_group(team):
    grant = {"allow": ["publish", "read", "work"], "groups": ["*"]}
    key = team.request("POST", "/v1/keys", {"name": "worker", **grant})["secret"]
    with Connection(replace(team.root, key=key).url) as connection, pytest.raises(PermissionDeniedError) as refusal:
        consume(connection, Queue("it's\u202e1"))
    command = str(refusal.value).partition("must run: waystation")[2]
    assert command.isprintable()
    flags = ["--addr", team.grpc, "--tls-ca", team.ca, "--key-file", team.root.key_file]
    subprocess.run(["bash", "-c", f'"$0" {command} "$@"', TemporaryNode().binary, *flags], check=True)
    assert [group["name"] for group in team.request("GET", "/v1/groups")["groups"]] == ["celery.it's\u202e1"]


def test_the_transport_options_take_timedeltas(url):
    options = dict.fromkeys(("lease", "eta_lead", "socket_timeout"), timedelta(seconds=WAIT))
    with Connection(url, transport_options=options) as connection, connection.SimpleQueue("timed") as queue:
        queue.put("one")
        assert queue.get(timeout=WAIT).payload == "one"
