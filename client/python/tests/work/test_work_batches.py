import pytest

from waystation import Dead, Retry


def test_batch_has_consecutive_packets_and_a_result_for_each(queue):
    queue.send("a", *map(str, range(50)))
    batches = []

    def handler(packets):
        batches.append([packet.sequence for packet in packets])
        return [packet.text + "!" for packet in packets]

    queue.start(handler, "work_batch", max_batch=20)
    assert queue.result("a", 50) == b"49!"
    assert [sequence for batch in batches for sequence in batch] == list(range(1, 51))
    assert max(map(len, batches)) == 20


def test_only_the_first_unmarked_packet_of_a_failed_batch_is_charged(queue):
    queue.send("a", *"12345")
    seen = []

    def handler(packets):
        for packet in packets:
            seen.append((packet.sequence, packet.attempt))
            if seen[-1] == (3, 1):
                raise RuntimeError
            packet.done(packet.text)

    queue.start(handler, "work_batch")
    assert (queue.result("a", 2), queue.result("a", 5)) == (b"2", b"5")
    assert seen == [(1, 1), (2, 1), (3, 1), (3, 2), (4, 1), (5, 1)]


def test_the_time_limit_charges_the_packet_that_hangs(queue):
    queue.set(max_attempts=1)
    queue.send("a", "", "hangs", "")

    def handler(packets):
        for packet in packets:
            if packet.text == "hangs" and packet.wait_cancelled():
                return
            packet.done()

    queue.start(handler, "work_batch", time_limit=0.5)
    assert [queue.outcome("a", n)["state"] for n in (1, 2, 3)] == ["done", "dead", "done"]


@pytest.mark.parametrize("processes", [False, "fork"])
def test_marked_packets_stay_done_at_the_drain_timeout(queue, processes):
    queue.send("a", *"123")
    program = queue.program(f"""
        def handler(packets):
            packets[0].done("kept")
            packets[0].then("next")
            packets[1].output.write("hangs")  # the worker reads this after the mark
            time.sleep(600)
        relay.work_batch("g", handler, processes={processes!r}, drain_timeout=0)
    """)
    assert any(event.data for event in queue.client.follow("a", 2, group="g"))
    program.terminate()
    assert program.wait(60) == 0
    assert queue.pull() == [("a", 2, 1), ("a", 3, 1), ("a", 4, 1)]
    assert queue.result("a") == b"kept"


@pytest.mark.parametrize("ending", ["os._exit(1)", "time.sleep(600)"])
def test_marked_packets_do_not_run_again_after_their_process_has_ended(queue, ending):
    queue.set(max_attempts=1)
    queue.send("a", "1", "bad", "3")
    program = queue.program(f"""
        def handler(packets):
            for packet in packets:
                if packet.text == "bad":
                    {ending}
                say(packet.text)
                packet.done()
        relay.work_batch("g", handler, processes="fork", time_limit=2)
    """)
    assert [queue.outcome("a", n)["state"] for n in (1, 2, 3)] == ["done", "dead", "done"]
    assert [program.line(), program.line()] == ["1", "3"]


def test_the_warm_up_after_a_crash_does_not_count_for_the_time_limit(queue):
    queue.set(max_attempts=1)
    queue.send("a", "1", "2", "bad")
    queue.program("""
        def handler(packets):
            if packets[-1].text == "bad":
                os._exit(1)
        relay.work_batch("g", handler, processes="fork", time_limit=1, warm_up=lambda: time.sleep(4))
    """)
    assert [queue.outcome("a", n)["state"] for n in (1, 2, 3)] == ["done", "done", "dead"]


def test_a_rejected_batch_is_split_until_the_packet_is_found(queue):
    queue.send("a", *"1234x678")
    committed = []

    def handler(packets):
        if any(packet.text == "x" for packet in packets):
            raise Dead("not a number")
        committed.extend(packet.text for packet in packets)

    queue.start(handler, "work_batch")
    queue.result("a", 8)
    assert "".join(committed) == "1234678"
    assert [letter["sequence"] for letter in queue.dead()] == ["5"]


def test_a_wrong_number_of_results_fails(queue):
    queue.set(max_attempts=1)
    queue.send("a", "")
    queue.start(lambda packets: "ok", "work_batch")
    assert "one for each" in queue.outcome("a")["last_error"]


def test_across_fills_its_batch_with_one_packet_of_each_repository(queue):
    queue.send_all((f"r{i % 8}", str(i)) for i in range(16))
    batches = []

    def handler(packets):
        batches.append(sorted(int(packet.text) for packet in packets))
        return [Dead("no") if packet.text == "3" else packet.text for packet in packets]

    queue.start(handler, "work_across", size=8, wait=600)
    assert queue.result("r7", 2) == b"15"
    assert batches == [list(range(8)), list(range(8, 16))]
    assert [letter["repo_id"] for letter in queue.dead()] == ["r3"]


def test_across_starts_a_partial_batch_after_its_wait(queue):
    queue.send("a", "1")
    queue.start(lambda packets: [len(packets)], "work_across", size=8, wait=0.05)
    assert queue.result("a") == b"1"


def test_across_charges_only_the_packet_that_fails_alone(queue):
    queue.set(max_attempts=1)
    queue.send_all((f"r{i}", str(i)) for i in range(8))
    sizes = []

    def handler(packets):
        sizes.append(len(packets))
        if len(sizes) == 1:
            raise Retry(uncharged=True)
        return [str(1 // (int(packet.text) - 5)) for packet in packets]

    queue.start(handler, "work_across", size=8, wait=600)
    assert [queue.outcome(f"r{i}")["state"] for i in range(8)] == ["done"] * 5 + ["dead"] + ["done"] * 2
    assert sorted(sizes) == [1, 1, 2, 2, 4, 4, 8, 8]


def test_across_charges_only_the_packet_that_gets_no_result(queue):
    queue.set(max_attempts=1)
    queue.send_all((f"r{i}", text) for i, text in enumerate(["a", "b", "", "c"]))
    queue.start(lambda packets: [packet.text for packet in packets if packet.text], "work_across", size=4, wait=600)
    assert [queue.outcome(f"r{i}")["state"] for i in range(4)] == ["done", "done", "dead", "done"]


@pytest.mark.parametrize("processes", [False, "fork"])
def test_across_charges_only_the_packet_that_hangs_alone(queue, processes):
    queue.set(max_attempts=1)
    queue.send_all((f"r{i}", "") for i in range(4))
    queue.program(f"""
        def handler(packets):
            if "r2" in [packet.repo for packet in packets]:
                time.sleep(600)
        relay.work_across("g", handler, size=4, wait=0.5, time_limit=2, processes={processes!r})
    """)
    assert [queue.outcome(f"r{i}")["state"] for i in range(4)] == ["done", "done", "dead", "done"]


def test_a_batch_that_has_not_started_is_released(queue):
    queue.send_all([("a", ""), ("b", "")])
    worker = queue.start(print, "work_across", size=8, wait=600)
    queue.until(lambda: [w for w in queue.workers() if w["held"] == 2])
    worker.stop()
    assert queue.pull() == [("a", 1, 1), ("b", 1, 1)]


def test_half_of_a_batch_skips_a_packet_whose_lease_has_ended(queue):
    queue.send_all([("a", ""), ("b", "")])
    calls = []

    def handler(packets):
        calls.append(sorted(packet.repo for packet in packets))
        if len(packets) == 2:
            queue.client.cancel(packets[0].repo, 1, group="g")
            packets[0].wait_cancelled()
            calls.append([packets[1].repo])
            raise RuntimeError("split the batch")

    worker = queue.start(handler, "work_across", size=2, wait=600)
    queue.until(lambda: len(calls) > 2)
    worker.stop()
    _, kept, *halves = calls
    assert halves == [kept]
