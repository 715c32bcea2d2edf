package actors

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

// A receipt has all its fields, whether an entry, the state or a packet in flight answers.
func TestReceiptsOfResends(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.configure(func(c *repository.Config) { c.DedupWindowMs = 60_000 })
		named := func(content string) []byte {
			return packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte(content)})
		}
		f, sink := &Frame{Indexes: []uint64{3, 9, 20, 21}, Packets: make([]wire.Packet, 4)}, newSink(t)
		for i, raw := range [][]byte{named("a"), named("a"), named("b"), plain("", "x")} {
			_ = f.Packets[i].Parse(raw) // Offer validates
		}
		d.relay.Offer(f, sink)
		equal(t, "first", sink.await(3), answered{repo: "r", id: "id", seq: 1})
		equal(t, "same", sink.await(9), answered{repo: "r", id: "id", seq: 1, duplicate: true})
		differs := answered{repo: "r", id: "id", seq: 1, duplicate: true, contentDiffers: true}
		equal(t, "other content", sink.await(20), differs)
		equal(t, "invalid", sink.await(21).code(), CodeInvalidArgument)
		equal(t, "from the state", d.publish(named("b"))[0], differs)
		equal(t, "counted", d.counter("waystation_deduplicated_total"), 3)
		equal(t, "drained bytes are counted", d.relay.intake.bytes.Load() > 0, true)

		w, result := d.open(SessionConfig{}), make(oneResult, 1)
		w.settle(dead(&w.take(1)[0], "no")).want("OK")
		for _, producer := range []string{"", "p"} { // with a new position, an entry decides
			d.offer(result, 5, packet(wire.PacketFields{RepoID: "r", PacketID: "id", Content: []byte("b"), Producer: producer, Epoch: 1, Sequence: 1}))
			got := waitFor[PublishResult](t, result)
			got.Repo, got.ID = nil, nil
			equal(t, "of a dead letter", got, PublishResult{Index: 5, Seq: 1, Duplicate: true, ContentDiffers: true, DeadGroup: "g", DeadSeq: 1})
		}
		pass(0)
		equal(t, "counted", d.counter("waystation_deduplicated_total"), 5)
		d.stop() // no maintenance advances the log's time
		pass(3 * time.Minute)
		equal(t, "after the window", d.publish(named("a"))[0], answered{repo: "r", id: "id", seq: 2})
	})
}

func TestPositionsCountBySpelling(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		for i, spelling := range []string{"", "a", "b", "", "a", "b"} {
			f, sink := &Frame{Packets: make([]wire.Packet, 1)}, newSink(t)
			equal(t, "parse", f.Packets[0].Parse(position("r", "p", 1, 1, "x")), nil)
			f.Packets[0].SentAs = []byte(spelling)
			d.relay.Offer(f, sink)
			equal(t, "receipt", sink.await(0), answered{repo: "r", seq: repository.Seq(i%3 + 1), duplicate: i >= 3})
		}
	})
}

func TestCollidingRepositoriesStayApart(t *testing.T) {
	f := &Frame{Packets: []wire.Packet{{Repo: []byte("a")}, {Repo: []byte("b")}, {Repo: []byte("a")}}}
	in := &inbound{frame: f, next: make([]int32, 3), slots: make([]int32, 16)}
	for i := range int32(3) {
		in.chain(i, in.packet(i), 15)
	}
	equal(t, "chains", in.next, []int32{2, end, end})
}

// An offer that finds its actor gone moves to the next one with its bytes, or is refused and gives them back.
func TestOfferOutlivesItsActor(t *testing.T) {
	for _, code := range []string{"OK", CodeUnavailable} {
		atDesk(t, nil, func(t *testing.T, d *desk) {
			released, sink := make(chan struct{}), newSink(t)
			f := &Frame{Packets: make([]wire.Packet, 1), Release: func() { close(released) }}
			equal(t, "parse", f.Packets[0].Parse(plain("r", "x")), nil)
			in := d.relay.newInbound(f, sink)
			in.group(&d.relay.cfg.Limits, 0)
			in.locate()
			d.relay.intake.reserve(in)
			old := in.offers[0].resident
			if code == "OK" {
				old.askToGo()
			} else {
				d.proposer.resign(old.partition.group)
			}
			synctest.Wait()
			in.post(&in.offers[0])
			d.relay.give(sink, in.results)
			in.drop(1)
			equal(t, "answer", sink.await(0).code(), code)
			waitFor(t, released)
			equal(t, "actors that went", d.relay.gone.Load(), 1)
		})
	}
}
