package actors

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/internal/testkit"
)

func expire(e *repository.EntryBuilder) { e.AddExpire(1) }

func ignoreResults(*repository.Results, error) {}

func TestWaitingCommandsAreBounded(t *testing.T) {
	p, q := &Partition{relay: &Relay{metrics: newRelayMetrics(nil)}}, fifo.Queue[byte]{}
	for range 65_535 {
		q.Push(0)
	}
	testkit.Equal(t, "without a leader", enqueue(p, &q, 0, false), refuse.NotLeader)
	p.term.Store(1)
	p.hasLevel.Store(true)
	testkit.Equal(t, "the last", enqueue(p, &q, 0, false), nil)
	testkit.Equal(t, "one more", enqueue(p, &q, 0, false), refusedTooManyCommands)
	testkit.Equal(t, "counted", p.relay.Overloads(), []Overload{{"commands", 1, refusedTooManyCommands.Message}})
	p.draining = true
	testkit.Equal(t, "draining", enqueue(p, &q, 0, false), refuse.Stopping)
}

func TestMetronomeRingsForTheEarliest(t *testing.T) {
	r := &Relay{started: time.Now()}
	m := testkit.Must(newBeatTimer(r))
	r.loops.Go(m.run)
	late, soon := &Partition{wake: make(chan struct{}, 1)}, &Partition{wake: make(chan struct{}, 1)}
	for range 3 {
		m.wakeAt(late, time.Hour)
		m.wakeAt(late, 2*time.Hour)
		m.mu.Lock()
		testkit.Equal(t, "resting, until", []any{len(m.lingering), m.ringsAt}, []any{1, time.Hour})
		m.mu.Unlock()
		m.wakeAt(soon, r.now()+time.Millisecond)
		actorstest.Receive(t, soon.wake)
		actorstest.Receive(t, late.wake)
	}
	testkit.Equal(t, "close", m.alarm.Close(), nil)
	r.loops.Wait()
}

func TestEntrySizeFollowsLoad(t *testing.T) {
	r := &Relay{cfg: Config{Partitions: 3, EntryBytes: 1000, EntryPackets: 4096}}
	p, other, followed := &Partition{relay: r}, &Partition{}, &Partition{}
	r.partitions.Create = func(id repository.PartitionID) *Partition { return []*Partition{p, other, followed}[id] }
	for awake, want := range map[int]int{0: 4096, 16: 4096, 32: 2048, 5000: 64} {
		p.loop.activeGroups = awake
		testkit.Equal(t, fmt.Sprint("packets with groups: ", awake), p.maxEntryPackets(), want)
	}
	p.term.Store(1)
	other.term.Store(1)
	other.waitingBytes.Store(2000)
	followed.waitingBytes.Store(9000)
	var flow intake.Flow[queuedPacket]
	p.batcher.Push(&flow, queuedPacket{}, 1000)
	testkit.Equal(t, "one entry waits", p.maxEntryBytes(), 1000)
	p.batcher.Push(&flow, queuedPacket{}, 5000)
	testkit.Equal(t, "three quarters wait here", p.maxEntryBytes(), 1500)
}

// However an entry fails, each kind of command and each packet is told whether it may have taken effect.
func TestFailedEntryAnswersAll(t *testing.T) {
	for how, code := range map[string]string{"dropped": refuse.CodeUnavailable, "void": refuse.CodeUnavailable, "lost": refuse.CodeUnknown} {
		actorstest.Bubble(t, func(t *testing.T) {
			h, sink, got := newHarness(t, nil), newSink(t), make(chan string, 3)
			p := h.partition("r")
			h.proposer.Hold(p.group, true)
			p.Command(expire, ignoreResults)
			actorstest.Pass(0)
			p.Command(expire, func(_ *repository.Results, err error) { got <- actorstest.CodeOf(err) })
			p.Grant(&repository.Grant{Repo: []byte("r")}, func(_ *repository.GrantResult, err error) { got <- actorstest.CodeOf(err) })
			p.Settle(&repository.Settle{Repo: []byte("r")}, func(_ repository.SettleOutcome, err error) { got <- actorstest.CodeOf(err) })
			h.offer(sink, 0, actorstest.PlainPacket("r", "x"))
			actorstest.Pass(0)
			if how == "dropped" {
				h.proposer.DropNext(1)
			}
			h.proposer.Allow(p.group, 1)
			actorstest.Pass(0)
			switch how {
			case "void":
				h.proposer.VoidNextEntry(p.group)
				h.proposer.Hold(p.group, false)
			case "lost":
				h.proposer.Resign(p.group)
			}
			testkit.Equal(t, how, []string{actorstest.Receive(t, got), actorstest.Receive(t, got), actorstest.Receive(t, got), sink.await(0).code()}, slices.Repeat([]string{code}, 4))
		})
	}
}
