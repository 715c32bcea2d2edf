package repository

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// moved returns a replica that continues at another index from a copy of r's records.
func (r *testReplica) moved(index uint64) *testReplica {
	next := newReplica(r.t, r.opt)
	rebase := Rebase{Index: index, Salt: 7}
	for k, v := range r.state.all() {
		v, keep, err := rebase.Record([]byte(k), v)
		if testkit.NoError(r.t, err); keep {
			next.state.set([]byte(k), v)
		}
	}
	next.restart()
	return next
}

// TestNumbersAfterARecovery checks that a recovered partition assigns sequences above all earlier
// ones, even in repositories that only lost replicas knew. Stored packets keep their sequences, and
// producers continue.
func TestNumbersAfterARecovery(t *testing.T) {
	r := newReplica(t, Options{})
	index := uint64(0)
	publish := func(repo string, p *PublishPacket) PublishResult {
		t.Helper()
		index++
		return r.apply(index, entry(1_700_000_000_000, publishOf(repo, p))).Publish[0]
	}
	index++
	r.apply(index, entry(1_700_000_000_000, settings(nil, nil)))
	for i := range 3 {
		if got := publish("known", positioned("p", 1, uint64(i)+1)); got.Seq != Seq(i)+1 {
			t.Fatalf("packet %d has number %d", i, got.Seq)
		}
	}
	for round := Seq(1); round <= 2; round++ {
		// The lost replicas assigned more sequences, in this repository and in one that is now
		// unknown.
		index += RecoveryIndexGap
		r = r.moved(index)
		base := round * RecoveryIndexGap
		if got := publish("known", positioned("p", 1, 3)); got.Code != Duplicate || got.Seq != 3 && got.Seq > base {
			t.Errorf("round %d: a resend: %+v", round, got)
		}
		if got := publish("known", packet("x")); got.Code != OK || got.Seq != base+1 {
			t.Errorf("round %d: the next packet of a known repository: %+v", round, got)
		}
		for i := range Seq(2) {
			if got := publish(string(rune('a'+round)), packet("x")); got.Code != OK || got.Seq != base+1+i {
				t.Errorf("round %d: packet %d of a new repository: %+v", round, i+1, got)
			}
		}
		if got := publish("known", positioned("q", 1, uint64(round))); got.Code != OK || got.Seq != base+2 {
			t.Errorf("round %d: a producer's next packet: %+v", round, got)
		}
	}
	// All packets are delivered in sequence order.
	want := []Seq{1, 2, 3, RecoveryIndexGap + 1, RecoveryIndexGap + 2, 2*RecoveryIndexGap + 1, 2*RecoveryIndexGap + 2}
	index++
	granted := r.apply(index, entry(1_700_000_000_000, grantOf(1, "known", 10))).Grants[0]
	if len(granted.Packets) != len(want) {
		t.Fatalf("granted: %+v", granted)
	}
	for i, it := range granted.Packets {
		if it.Seq != want[i] {
			t.Errorf("item %d has number %d, want %d", i, it.Seq, want[i])
		}
	}
	index++
	s := Settle{Group: 1, Repo: []byte("known"), Token: granted.Token, Through: want[len(want)-1]}
	if got := r.apply(index, entry(1_700_000_000_000, settleOf(s))).Settles[0]; got.Code != OK || !got.Ended {
		t.Errorf("settled: %+v", got)
	}
	if info, _, err := r.m.Repo([]byte("known")); err != nil || info.Head != want[len(want)-1] || info.Backlog != 0 {
		t.Errorf("in the end: %+v, %v", info, err)
	}
}

func TestRedriveAfterARecoveryReusesNoSequence(t *testing.T) {
	c := newCluster(t)
	c.do(settings(nil, nil))
	c.publish("a", 1)
	c.fail(1, "a")
	r := c.replicas[0].moved(RecoveryIndexGap)
	res := r.apply(RecoveryIndexGap+1, entry(c.now, func(e *EntryBuilder) {
		e.AddDeadLetters(DeadRedrive, &DeadFilter{Group: 1}, 9)
		grantOf(1, "a", 1)(e)
	}))
	testkit.Equal(t, "sequence", res.Grants[0].Packets[0].Seq, RecoveryIndexGap+1)
}

// Older builds started an empty partition without its spilled index, so its spill began at 0.
func TestSpillSkipsTheIndexesBeforeARecovery(t *testing.T) {
	const start = 2*RecoveryIndexGap + 500
	for stored, want := range map[uint64]uint64{0: 2 * RecoveryIndexGap, 9000: 2 * RecoveryIndexGap, start: start} {
		r := newReplica(t, Options{})
		r.state.set(EmptyPartitionRecord(r.m.state.Keys.Partition, start))
		if stored > 0 {
			r.state.set(EmptySpillRecord(r.m.state.Keys.Partition, stored))
		}
		r.restart()
		if got := r.m.Spilled(); got != want {
			t.Errorf("stored %d: the spill continues after %d, want %d", stored, got, want)
		}
	}
}
