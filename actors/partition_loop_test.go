package actors

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// An entry takes settlements, then grants, then other commands, up to its bytes.
func TestCommandsOfAnEntryAreBounded(t *testing.T) {
	ten := make([]byte, 10)
	for limit, want := range map[int][4]int{
		94: {1, 0, 0, 94}, 95: {2, 0, 0, 188}, 188: {2, 0, 0, 188}, 189: {2, 1, 0, 272}, 356: {2, 2, 0, 356}, 420: {2, 2, 1, 420}, 999: {2, 2, 2, 484},
	} {
		p, e := &Partition{}, &entry{}
		for range 2 {
			p.commands.push(pendingCommand{})
			p.grants.push(pendingGrant{grant: &repository.Grant{Repo: ten, Session: ten}})
			p.settles.push(pendingSettle{settle: &repository.Settle{Repo: ten, Error: ten, Results: []repository.SettleResult{{Result: ten}}}})
		}
		used := p.takeCommands(e, limit)
		actorstest.Equal(t, fmt.Sprint("limit ", limit), [4]int{len(e.settles), len(e.grants), len(e.commands), used}, want)
	}
}

func TestWaitingCommandsAreBounded(t *testing.T) {
	p, q := &Partition{relay: &Relay{metrics: newRelayMetrics()}}, queue[byte]{items: make([]byte, 65_535)}
	actorstest.Equal(t, "without a leader", enqueue(p, &q, 0, false), refuse.NotLeader)
	p.term.Store(1)
	actorstest.Equal(t, "the last", enqueue(p, &q, 0, false), nil)
	actorstest.Equal(t, "one more", enqueue(p, &q, 0, false), refusedTooManyCommands)
	actorstest.Equal(t, "counted", p.relay.Overloads(), []Overload{{"commands", 1, refusedTooManyCommands.Message}})
	p.draining = true
	actorstest.Equal(t, "draining", enqueue(p, &q, 0, false), refuse.Stopping)
}

func TestRestingPartitionWakesForWhatIsUrgent(t *testing.T) {
	settle, grant, order := func(p *Partition) { p.Settle(nil, nil) }, func(p *Partition) { p.Grant(nil, nil) }, func(p *Partition) { p.Command(nil, nil) }
	for i, c := range []struct {
		alone bool
		add   func(*Partition)
		n     int
		wakes bool
	}{{false, settle, 1, true}, {false, grant, 1, true}, {true, order, 1, true}, {true, settle, 63, false}, {true, grant, 63, false}, {true, grant, 64, true}} {
		p := &Partition{lingering: true, commandsLinger: c.alone, wake: make(chan struct{}, 1)}
		p.relay = &Relay{started: time.Now(), cfg: Config{HasNoFollowers: func(storage.RaftGroupID) bool { return c.alone }}, beatTimer: &beatTimer{ringsAt: 1}}
		p.term.Store(1)
		p.loop.lingerUntil = math.MaxInt64
		for range c.n {
			c.add(p)
		}
		actorstest.Equal(t, fmt.Sprint(i, ": woken"), len(p.wake) == 1, c.wakes)
		actorstest.Equal(t, fmt.Sprint(i, ": rests on"), p.lingers(true, c.n), !c.wakes)
		actorstest.Equal(t, fmt.Sprint(i, ": beat forgotten"), p.loop.lingerUntil == 0, c.wakes)
		p.draining = true
		actorstest.Equal(t, "rests while it drains", p.lingers(true, c.n), false)
	}
}

func TestMetronomeRingsForTheEarliest(t *testing.T) {
	r := &Relay{started: time.Now()}
	m := actorstest.Must(newBeatTimer(r))
	r.loops.Add(1)
	go m.run()
	late, soon := &Partition{wake: make(chan struct{}, 1)}, &Partition{wake: make(chan struct{}, 1)}
	for range 3 {
		m.wakeAt(late, time.Hour)
		m.wakeAt(late, 2*time.Hour)
		m.mu.Lock()
		actorstest.Equal(t, "resting, until", []any{len(m.lingering), m.ringsAt}, []any{1, time.Hour})
		m.mu.Unlock()
		m.wakeAt(soon, r.now()+time.Millisecond)
		actorstest.Receive(t, soon.wake)
		actorstest.Receive(t, late.wake)
	}
	actorstest.Equal(t, "close", m.alarm.Close(), nil)
	r.loops.Wait()
}

func TestEntrySizeFollowsLoad(t *testing.T) {
	r := &Relay{cfg: Config{EntryBytes: 1000, EntryPackets: 4096}}
	p, other, followed := &Partition{relay: r}, &Partition{}, &Partition{}
	r.partitions = []*Partition{p, other, followed}
	for awake, want := range map[int]int{0: 4096, 16: 4096, 32: 2048, 5000: 64} {
		p.loop.activeGroups = awake
		actorstest.Equal(t, fmt.Sprint("packets with groups: ", awake), p.maxEntryPackets(), want)
	}
	p.term.Store(1)
	other.term.Store(1)
	other.waitingBytes.Store(2000)
	followed.waitingBytes.Store(9000)
	var flow intake.Flow[queuedPacket]
	p.batcher.Push(&flow, queuedPacket{}, 1000)
	actorstest.Equal(t, "one entry waits", p.maxEntryBytes(), 1000)
	p.batcher.Push(&flow, queuedPacket{}, 5000)
	actorstest.Equal(t, "three quarters wait here", p.maxEntryBytes(), 1500)
}

// However an entry fails, each kind of command and each packet is told whether it may have taken effect.
func TestFailedEntryAnswersAll(t *testing.T) {
	for how, code := range map[string]string{"dropped": refuse.CodeUnavailable, "void": refuse.CodeUnavailable, "lost": refuse.CodeUnknown} {
		actorstest.Bubble(t, func(t *testing.T) {
			h, sink, got := newHarness(t, nil), newSink(t), make(chan string, 3)
			p, expire := h.partition("r"), func(e *repository.EntryBuilder) { e.AddExpire(1) }
			h.proposer.Hold(p.group, true)
			p.Command(expire, func(*repository.Results, error) {})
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
			actorstest.Equal(t, how, []string{actorstest.Receive(t, got), actorstest.Receive(t, got), actorstest.Receive(t, got), sink.await(0).code()}, slices.Repeat([]string{code}, 4))
		})
	}
}
