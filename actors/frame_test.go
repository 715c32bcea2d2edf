package actors

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestAnotherKindIsNoResend(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		ofKind := func(kind string, firstWins bool) []byte {
			return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte("x"), Kind: kind, FirstWins: firstWins})
		}
		for _, firstIs := range []string{"in flight", "stored"} {
			got := h.publish(ofKind("email", false), ofKind("invoice", false), ofKind("", false), ofKind("email", false), ofKind("invoice", true))
			for _, x := range got[1:3] {
				testkit.Equal(t, firstIs, x.refusal, conflictRefusal([]byte("id"), 1))
			}
			testkit.Equal(t, firstIs, got[3:], []publishAnswer{{repo: "r", id: "id", seq: 1, duplicate: true}, {repo: "r", id: "id", seq: 1, duplicate: true, contentDiffers: true}})
		}
	})
}

func TestPacketDoesNotShareTheAnswerOfOneWithFirstWins(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		named := func(content string, firstWins bool) []byte {
			return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte(content), FirstWins: firstWins})
		}
		first := actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte("a"), Producer: "p", Epoch: 1, Sequence: 1})
		got := h.publish(first, named("b", true), named("b", false), named("a", false))
		testkit.Equal(t, "answers", []string{got[1].code(), got[2].code(), got[3].code()}, []string{"OK", refuse.CodeInvalidArgument, "OK"})
	})
}

// A receipt has all its fields, whether an entry, the state or a packet in flight answers.
func TestReceiptsOfResends(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		h.configure(func(c *repository.Config) { c.DedupWindowMs = 60_000 })
		named := func(content string) []byte {
			return actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte(content), FirstWins: true})
		}
		f, sink := &Frame{Indexes: []uint64{3, 9, 20, 21}, Packets: make([]wire.Packet, 4)}, newSink(t)
		for i, raw := range [][]byte{named("a"), named("a"), named("b"), actorstest.PlainPacket("", "x")} {
			_ = f.Packets[i].Parse(raw) // Offer validates
		}
		h.relay.Offer(f, sink)
		testkit.Equal(t, "first", sink.await(3), publishAnswer{repo: "r", id: "id", seq: 1})
		testkit.Equal(t, "same", sink.await(9), publishAnswer{repo: "r", id: "id", seq: 1, duplicate: true})
		differs := publishAnswer{repo: "r", id: "id", seq: 1, duplicate: true, contentDiffers: true}
		testkit.Equal(t, "other content", sink.await(20), differs)
		testkit.Equal(t, "invalid", sink.await(21).code(), refuse.CodeInvalidArgument)
		testkit.Equal(t, "from the state", h.publish(named("b"))[0], differs)
		testkit.Equal(t, "counted", h.counter("waystation_deduplicated_total"), 3)
		testkit.Equal(t, "drained bytes are counted", h.relay.intake.drainedBytes.Load() > 0, true)

		result := make(resultChannel, 1)
		h.leaseAndSettle(repository.Settle{Kind: repository.SettleDead, Failed: 1, Error: []byte("no")})
		for _, producer := range []string{"", "p"} { // with a new position, an entry decides
			h.offer(result, 5, actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte("b"), FirstWins: true, Producer: producer, Epoch: 1, Sequence: 1}))
			got := actorstest.Receive[PublishResult](t, result)
			got.Repo, got.ID = nil, nil
			testkit.Equal(t, "of a dead letter", got, PublishResult{Index: 5, Seq: 1, Duplicate: true, ContentDiffers: true, DeadGroup: "g", DeadSeq: 1})
		}
		actorstest.Pass(0)
		testkit.Equal(t, "counted", h.counter("waystation_deduplicated_total"), 5)
		actorstest.Pass(3 * time.Minute) // no maintenance advances the log time
		testkit.Equal(t, "after the window", h.publish(named("a"))[0], publishAnswer{repo: "r", id: "id", seq: 2})
	})
}

// The source of a send deletes it after this answer, so no other refusal may look like it.
func TestOnlyASendWhoseReceiptIsGoneCountsAsAcceptedEarlier(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		h.configure(func(c *repository.Config) { c.ProducerWindowItems = 1 })
		send := func(sequence uint64) string {
			return h.publish(wire.WithSendPosition(actorstest.PlainPacket("r", "x"), "source", 1, sequence))[0].code()
		}
		publish := func(sequence uint64) string {
			return h.publish(actorstest.PositionedPacket("r", "p", 1, sequence, "x"))[0].code()
		}
		for sequence := range uint64(3) {
			testkit.Equal(t, "first", []string{send(sequence + 1), publish(sequence + 1)}, []string{"OK", "OK"})
		}
		testkit.Equal(t, "again", []string{send(1), send(0), publish(1)}, []string{refuse.CodeAcceptedEarlier, refuse.CodeInvalidArgument, refuse.CodeInvalidArgument})
	})
}

func TestPositionsCountBySpelling(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		for i, spelling := range []string{"", "a", "b", "", "a", "b"} {
			f, sink := &Frame{Packets: make([]wire.Packet, 1)}, newSink(t)
			testkit.Equal(t, "parse", f.Packets[0].Parse(actorstest.PositionedPacket("r", "p", 1, 1, "x")), nil)
			f.Packets[0].SentAs = []byte(spelling)
			h.relay.Offer(f, sink)
			testkit.Equal(t, "receipt", sink.await(0), publishAnswer{repo: "r", seq: repository.Seq(i%3 + 1), duplicate: i >= 3})
		}
	})
}

func TestCollidingRepositoriesStayApart(t *testing.T) {
	in := &inboundFrame{frame: &Frame{}, next: make([]int32, 7), hashTable: make([]int32, 16)}
	for i, repo := range []byte("abacbcc") {
		in.frame.Packets = append(in.frame.Packets, wire.Packet{Repo: []byte{repo}, Raw: make([]byte, 1<<i)})
		in.appendToBatch(int32(i), in.packet(int32(i)), 15)
	}
	testkit.Equal(t, "chains", in.next, []int32{2, 4, endOfChain, 5, endOfChain, 6, endOfChain})
	testkit.Equal(t, "batches", in.batches, []repoBatch{
		{in: in, hash: 15, head: 0, tail: 2, count: 2, bytes: 1 + 4 + 2*packetOverhead},
		{in: in, hash: 15, head: 1, tail: 4, count: 2, bytes: 2 + 16 + 2*packetOverhead},
		{in: in, hash: 15, head: 3, tail: 6, count: 3, bytes: 8 + 32 + 64 + 3*packetOverhead},
	})
}

// A batch whose actor has stopped moves to the successor with its budget, or is refused and
// releases it.
func TestOfferOutlivesItsActor(t *testing.T) {
	for _, code := range []string{"OK", refuse.CodeUnavailable} {
		withRelay(t, nil, func(t *testing.T, h *relayHarness) {
			released, sink := make(chan struct{}), newSink(t)
			f := &Frame{Packets: make([]wire.Packet, 1), Release: func() { close(released) }}
			testkit.Equal(t, "parse", f.Packets[0].Parse(actorstest.PlainPacket("r", "x")), nil)
			in := h.relay.newInboundFrame(f, sink)
			in.groupByRepo(&h.relay.cfg.Limits, 0)
			in.findActors()
			h.relay.intake.reserve(in)
			old := in.batches[0].repo
			if code == "OK" {
				old.requestPassivation()
			} else {
				h.proposer.Resign(old.partition.group)
			}
			synctest.Wait()
			in.post(&in.batches[0])
			h.relay.sendResults(sink, in.results)
			in.unref(1)
			testkit.Equal(t, "answer", sink.await(0).code(), code)
			actorstest.Receive(t, released)
			testkit.Equal(t, "actors that went", h.relay.removedActors.Load(), 1)
		})
	}
}

func TestBatchesBehindASuspendedActorAreRefusedAtTheEndOfTheTerm(t *testing.T) {
	withRelay(t, func(c *Config) { c.RestartMin, c.RestartMax = time.Hour, time.Hour }, func(t *testing.T, h *relayHarness) {
		h.relay.onPacket = func(string, any) { panic("always") }
		h.publish(actorstest.PlainPacket("r", "x"))
		sink, raws := newSink(t), growingPackets("r", "r", "r", "r")
		first, second := h.offer(sink, 0, raws[:2]...), h.offer(sink, 2, raws[2:]...)
		h.proposer.Resign(h.partition("r").Group())
		actorstest.Pass(0)
		sink.wantRefused(refuse.ReasonNotLeader, "r", "r", "r", "r")
		testkit.Equal(t, "released, intake bytes", []any{first(), second(), h.relay.intake.used()}, []any{true, true, 0})
	})
}

func TestDelayIsCheckedAgainstThePacketsOwnPartition(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		other := elsewhere(h, "r")
		for _, repos := range [][]string{{"r", other}, {other, "r"}} {
			for i, repo := range repos {
				p, c := h.partition(repo), repository.DefaultConfig()
				c.Version, c.RetentionMs = h.proposer.Proposals(), c.RetentionMs>>(1-i)
				h.command(p, func(e *repository.EntryBuilder) { e.AddConfigure(&c) })
			}
			delay := time.Duration(repository.DefaultConfig().RetentionMs/2) * time.Millisecond
			var raws [][]byte
			for _, i := range []int{1, 0, 1} {
				raws = append(raws, actorstest.Packet(wire.PacketFields{RepoID: repos[i], DeliverAfter: delay, Kind: "k"}))
			}
			got := h.publish(raws...)
			testkit.Equal(t, "answers", []string{got[0].code(), got[1].code(), got[2].code()}, []string{"OK", refuse.CodeInvalidArgument, "OK"})
		}
		testkit.Equal(t, "counted by kind", h.counter("waystation_actors_packets_total"), 4)
	})
}
