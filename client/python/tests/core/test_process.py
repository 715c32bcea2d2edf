"""Tests how the client handles forks, exits and Ctrl-C. Each test runs a separate program."""

import signal
import socket
import subprocess
import sys
import textwrap
import time

import pytest

PRELUDE = """
import multiprocessing, os, signal, sys
from waystation import *
address, repo = sys.argv[1:3]
"""


@pytest.fixture
def team(team, monkeypatch):
    """Pass the key and the certificate authority to the test programs through the environment."""
    monkeypatch.setenv("WAYSTATION_KEY", team.key)
    monkeypatch.setenv("WAYSTATION_TLS_CA", team.ca)
    return team


def start(source, *args):
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", PRELUDE + textwrap.dedent(source), *args]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def run(source, *args, code=0):
    program = start(source, *args)
    _, errors = program.communicate(timeout=100)
    assert program.returncode == code, errors
    return errors


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_the_end_of_a_program_sends_its_queue(team, relay, repo, stored, kind):
    source = f"""
        import asyncio
        async def main():
            relay = {kind}(address.replace("127.0.0.1", "localhost"))
            for n in range(500):
                queued = relay.publish_nowait(repo, str(n))
                if {kind} is AsyncClient:
                    await queued
        asyncio.run(main())
    """
    assert run(source, team.address, repo) == ""
    assert stored(relay, repo) == [b"%d" % n for n in range(500)]


def test_the_end_of_a_program_fails_and_names_what_was_not_sent(nowhere):
    errors = run("Client(address, timeout=1).publish_nowait(repo, 'x', id='lost')", nowhere, "acme/api", code=120)
    assert "1 packet has no receipt" in errors
    assert "acme/api (id lost)" in errors


def test_a_pause_of_the_program_does_not_end_its_attempt_to_connect():
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        with start("Client(address, tls=True).admin.list_groups()", address, "r") as program:
            try:
                with server.accept()[0] as connection:
                    connection.recv(1 << 16)  # the handshake has begun
                    program.send_signal(signal.SIGSTOP)
                    time.sleep(3.5)
                    program.send_signal(signal.SIGCONT)
                    connection.settimeout(0.5)
                    with pytest.raises(TimeoutError):
                        connection.recv(1 << 16)
            finally:
                program.kill()


def test_the_io_thread_imports_nothing_because_a_fork_would_inherit_the_lock(team, repo):
    source = """
        import threading

        def report(event, args):
            if event == "import" and threading.current_thread() is not threading.main_thread():
                print(args[0], file=sys.stderr)

        sys.addaudithook(report)
        with Client(address, tls=True, wire_compression=True) as relay:
            relay.publish(repo, "text " * 10_000)
            relay.admin.list_groups()
    """
    assert run(source, team.address.replace("127.0.0.1", "localhost"), repo) == ""


def test_parent_and_child_of_a_fork_each_send_their_own_packets(waystation_node, stored):
    source = """
        relay, node = Client(address, producer="parent"), int(sys.argv[3])
        relay.admin.create_group("keep")
        relay.publish(repo, "parent first")
        os.kill(node, signal.SIGSTOP)
        queued = [relay.publish_nowait(repo, f"parent {n}") for n in range(200)]
        if child := os.fork():
            assert os.waitpid(child, 0)[1] == 0
            relay.publish(repo, "parent last")
        else:
            os.kill(node, signal.SIGCONT)
            try:
                queued[-1].result()
                sys.exit("the child got the parent's receipt")
            except ClosedError:
                for n in range(200):
                    relay.publish_nowait(repo, f"child {n}")
    """
    assert run(source, waystation_node.address, "r", str(waystation_node.pid)) == ""
    contents = [content.decode().split() for content in stored(waystation_node.client(), "r")]
    expected = [str(n) for n in range(200)]
    assert [what for who, what in contents if who == "child"] == expected
    assert [what for who, what in contents if who == "parent"] == ["first", *expected, "last"]


def test_a_child_keeps_no_socket_of_its_parent(team, repo):
    source = """
        def connections():
            import socket
            found = 0
            for fd in range(3, 100):
                try:
                    with socket.socket(fileno=os.dup(fd)) as s:
                        found += s.family == socket.AF_INET
                except OSError:
                    pass
            return found
        relay = Client(address)
        relay.publish(repo, "x")
        assert connections()
        if not (child := os.fork()):
            os._exit(connections())
        assert os.waitpid(child, 0)[1] == 0
    """
    run(source, team.address, repo)


def test_a_multiprocessing_child_sends_its_queue(team, relay, repo, stored):
    source = """
        relay = Client(address)
        relay.publish(repo, "parent")
        child = multiprocessing.get_context("fork").Process(
            target=lambda: [relay.publish_nowait(repo, "child") for _ in range(300)])
        child.start()
        child.join()
    """
    assert run(source, team.address, repo) == ""
    assert stored(relay, repo) == [b"parent"] + [b"child"] * 300


@pytest.mark.parametrize(
    "wait", ["relay.publish(repo, '')", "relay.publish_nowait(repo, '')", "relay.flush()", "relay.admin.list_groups()"]
)
def test_ctrl_c_ends_a_wait_and_reports_the_queue(nowhere, wait):
    source = f"""
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with Client(address, timeout=None, window=1) as relay:
            relay.publish_nowait(repo, "queued", id="queued")
            print(flush=True)
            {wait}
    """
    program = start(source, nowhere, "r")
    program.stdout.readline()
    program.send_signal(signal.SIGINT)
    _, errors = program.communicate(timeout=60)
    assert program.returncode == -signal.SIGINT
    assert "r (id queued)" in errors
