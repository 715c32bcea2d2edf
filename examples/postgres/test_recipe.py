"""Runs the recipe's unchanged programs through faults. Database locks stop a program at the exact step of a fault."""

import os
import signal
import socket
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from conftest import Database, Start
from waystation.testing import TemporaryNode


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "the condition was not met in time"
        time.sleep(0.1)


def send(db: Database, repo: str, content: bytes) -> None:
    db.execute("INSERT INTO outbox (repo, content) VALUES (%s, %s)", [repo, bytes(content)])


def column(db: Database, query: str, *args: str) -> list[object]:
    return [row[0] for row in db.execute(query, args)]


def blocked(db: Database, program: str) -> list[object]:
    """Return the server processes of a program that wait for a lock."""
    query = "SELECT pid FROM pg_stat_activity WHERE application_name = %s AND wait_event_type = 'Lock'"
    return column(db, query, program)


def ledger(db: Database, repo: str) -> list[object]:
    """Send a last row, and return all that the workers have applied before it."""
    send(db, repo, b"last")
    query = "SELECT entry FROM ledger WHERE repo = %s ORDER BY id"
    until(lambda: "last" in column(db, query, repo))
    return column(db, query, repo)[:-1]


def test_concurrent_writers_and_killed_forwarders(url: str, db: Database, node: TemporaryNode, start: Start) -> None:
    db.execute("CREATE TABLE commits AS SELECT unnest('{a,b}'::text[]) AS repo, '{}'::text[] AS entries")

    def write(writer: int) -> None:
        with psycopg.connect(url, autocommit=True) as own:
            for i in range(10):
                repo, entry = "ab"[i % 2], f"{writer}-{i}"
                with own.transaction(force_rollback=i == 4):
                    send(own, repo, entry.encode())
                    own.execute("SELECT pg_sleep(random() / 50)")  # lets other writers overtake, if they can
                    # This row's lock records the order of commit, independently of the recipe.
                    own.execute("UPDATE commits SET entries = entries || %s::text WHERE repo = %s", [entry, repo])

    start("worker.py"), start("worker.ts")
    forwarders = [start("forward.py"), start("forward.py")]
    with ThreadPoolExecutor(4) as pool:
        for turn in range(5):
            writers = pool.map(write, range(4 * turn, 4 * turn + 4))
            until(lambda: len(column(db, "SELECT id FROM ledger")) > 36 * turn)  # noqa: B023
            forwarders.pop(0).kill()
            forwarders.append(start("forward.py"))
            if turn == 2:
                node.restart(kill=True)
            list(writers)
    for repo, count in ("a", 80), ("b", 100):
        applied = ledger(db, repo)
        assert applied == column(db, "SELECT unnest(entries) FROM commits WHERE repo = %s", repo)
        assert len(applied) == count


def test_forwarders_return_after_the_dedup_window(url: str, db: Database, node: TemporaryNode, start: Start) -> None:
    send(db, "a", b"1")
    send(db, "a", b"2")
    # One forwarder freezes while it waits for the first row's receipt.
    node.stop()
    with socket.create_server(("127.0.0.1", int(node.address.split(":")[1]))) as listener:
        frozen = start("forward.py")
        with listener.accept()[0] as connection:
            assert connection.recv(4096).startswith(b"POST /v1/packets")
            frozen.send_signal(signal.SIGSTOP)
            os.waitpid(frozen.pid, os.WUNTRACED)
    node.start()
    # Another one dies between the second row's receipt and its delete.
    with psycopg.connect(url) as lock:
        lock.execute("SELECT FROM outbox WHERE content = '2' FOR UPDATE")
        killed = start("forward.py")
        until(lambda: blocked(db, "forward.py"))
        killed.kill()
        db.execute("SELECT pg_terminate_backend(%s)", blocked(db, "forward.py"))
        until(lambda: not blocked(db, "forward.py"))
    start("worker.py")
    until(lambda: column(db, "SELECT entry FROM ledger ORDER BY id") == ["1", "2"])
    with node.client() as relay:  # wait until the node has forgotten an ordinary id
        relay.publish("clock", "", id="plain")
        until(lambda: not relay.publish("clock", "", id="plain").duplicate)
    assert column(db, "SELECT content FROM outbox") == [b"2"]
    frozen.send_signal(signal.SIGCONT)
    assert ledger(db, "a") == ["1", "2"]


def test_refused_row_holds_only_its_repository(db: Database, start: Start, capfd: pytest.CaptureFixture[str]) -> None:
    send(db, "a", bytes(9 << 20))
    send(db, "a", b"2")
    send(db, "b\n", b"1")  # the client accepts this name, but the node refuses it
    start("forward.py"), start("worker.py")
    until(lambda: len(column(db, "SELECT repo FROM outbox WHERE starts_with(error, 'INVALID_ARGUMENT')")) == 2)
    assert "repository 'a' waits for packet" in capfd.readouterr().err
    assert ledger(db, "c") == []
    db.execute("UPDATE outbox SET content = '1' WHERE repo = 'a' AND error IS NOT NULL")
    assert ledger(db, "a") == ["1", "2"]


@pytest.mark.parametrize("worker", ["worker.py", "worker.ts"])
@pytest.mark.parametrize("fault", ["crash before commit", "freeze before commit", "crash after commit"])
def test_worker_applies_once(
    url: str, db: Database, node: TemporaryNode, start: Start, worker: str, fault: str
) -> None:
    db.execute("""
        CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END'""")
    when = "DEFERRED" if fault == "crash after commit" else "IMMEDIATE"  # a deferred trigger runs within COMMIT
    db.execute(
        f"CREATE CONSTRAINT TRIGGER g AFTER INSERT ON ledger INITIALLY {when} FOR EACH ROW EXECUTE FUNCTION gate()"
    )
    with node.client() as relay:
        # With one attempt, a lost lease makes a dead letter, and its redrive gets a new sequence number.
        relay.admin.create_group("ledger", max_attempts=1, order_policy="skip", lease=2)

        def redrive_until(condition: Callable[[], object]) -> None:
            until(lambda: (relay.admin.redrive_dead_letters("ledger"), condition())[1])

        with psycopg.connect(url) as lock:
            lock.execute("SELECT pg_advisory_xact_lock(1)")
            relay.publish("a", "1", id="p")
            first = start(worker)
            redrive_until(lambda: blocked(db, worker))
            first.send_signal(signal.SIGSTOP if fault == "freeze before commit" else signal.SIGKILL)
            until(lambda: list(relay.dead_letters("ledger")))
            start(worker)
            redrive_until(lambda: len(blocked(db, worker)) >= 2)
        first.send_signal(signal.SIGCONT)
        redrive_until(lambda: relay.result("a", "p", group="ledger").state == "done")
    until(lambda: not column(db, "SELECT pid FROM pg_stat_activity WHERE application_name = %s", worker))
    assert column(db, "SELECT entry FROM ledger") == ["1"]


@pytest.mark.parametrize("worker", ["worker.py", "worker.ts"])
def test_outage_of_the_database_costs_no_attempt(db: Database, node: TemporaryNode, start: Start, worker: str) -> None:
    db.execute("ALTER ROLE test NOLOGIN")
    with node.client() as relay:
        relay.admin.create_group("ledger", max_attempts=1)
        relay.publish("a", "1", id="p")
        start(worker)
        until(lambda: "not permitted to log in" in str(relay.admin.get_repository("a")))
        db.execute("ALTER ROLE test LOGIN")
        assert relay.result("a", "p", group="ledger", wait=120).state == "done"
