package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/storage"
)

func proposedEntry(index, term, proposedIn uint64) storage.Entry {
	data := make([]byte, envelope.Size)
	envelope.Envelope{Version: envelope.Version1, Term: proposedIn, Proposal: 1, TimeMs: int64(100 * index)}.Put(data)
	return storage.Entry{Index: index, Term: term, Data: data}
}

func changeEntry(index, term uint64, change *pb.ConfChangeV2) storage.Entry {
	change.Context = waiterID{term: 6, proposal: 1}.context()
	data, _ := proto.Marshal(change)
	return storage.Entry{Index: index, Term: term, Type: uint8(pb.EntryConfChangeV2), Data: data}
}

func TestApplierIgnoresOtherTerms(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		apply := func(e storage.Entry, want ...string) {
			r.t.Helper()
			r.applier.apply(&applyRequest{g, &replica.ApplyJob{Entries: []storage.Entry{e}}})
			r.applier.stopLeaders()
			r.expect(want...)
		}
		g.leaderTerm.Store(6)
		apply(storage.Entry{Index: 6, Term: 5}, "apply 6")
		apply(storage.Entry{Index: 7, Term: 6}, "apply 7", "lead 6")
		apply(storage.Entry{Index: 8, Term: 6}, "apply 8")
		g.waiters.add(proposalWaiter{6, 1, func(result any, err error) { r.answered("answer", result, err) }})
		apply(proposedEntry(9, 7, 6), "apply 9")
		apply(proposedEntry(10, 7, 7), "apply 10")
		apply(changeEntry(11, 7, learnerChange(4)), "conf 11")
		apply(changeEntry(12, 6, &pb.ConfChangeV2{}), "conf 12", "answer refused")
		r.equal("configuration", g.conf, withLearner())
		g.leaderTerm.Store(8)
		r.applier.notifyLeadershipLost(g, 6)
		apply(storage.Entry{Index: 13, Term: 8}, "apply 13", "resign 6", "lead 8")
		r.failAt("conf 14", storage.ErrCorrupt)
		apply(changeEntry(14, 8, learnerChange(5)), "conf 14", "resign 8")
		apply(storage.Entry{Index: 15, Term: 8})
		r.is(r.Status(0).Err, ErrQuarantined)
		r.equal("applied, quarantined", all(r.Status(0).Applied, r.metric("quarantined_replicas")), all(13, 1))
	})
}

func TestUrgentSpillsGoFirstAndOthersRest(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g, done, begin := r.add(0), make(chan spillResult, 3), time.Now()
		g.sm.(*tracedMachine).spill = func(upTo uint64, _ int) (uint64, int, error) {
			time.Sleep(2 * time.Millisecond)
			return upTo, 0, nil
		}
		r.applier.requestSpill(&spillRequest{group: g, cheapUpTo: 7, done: done})
		r.applier.requestSpill(&spillRequest{group: g, cheapUpTo: 8, done: done})
		r.applier.requestSpill(&spillRequest{group: g, upTo: 9, done: done})
		r.running.Go(r.applier.loop)
		for _, want := range []string{"[9 2ms]", "[7 4ms]", "[8 10ms]"} {
			d := <-done
			r.equal("spilled to, at", all(d.request.upTo, time.Since(begin)), want)
		}
	})
}

func TestSpillBudgets(t *testing.T) {
	withRig(t, func(r *engineRig) {
		g := r.add(0)
		sm := g.sm.(*tracedMachine)
		var budgets []int
		sm.spill = func(_ uint64, budget int) (uint64, int, error) {
			if budgets = append(budgets, budget>>10); len(budgets) == 3 {
				return 8, 0, storage.ErrNoRoom
			}
			return 7, budget, nil
		}
		s := &spillRequest{group: g, upTo: 9, bytesLeft: new(int64(1124 << 10))}
		for _, done := range []bool{false, false, true} {
			r.equal("done", all(r.applier.spillOnce(s)), all(done, nil))
		}
		r.equal("budgets in KiB, reached", all(budgets, s.upTo), "[[1024 100 64] 8]")

		g.cache.Put([]*pb.Entry{{Index: new(uint64(6)), Data: make([]byte, 10)}, {Index: new(uint64(7)), Data: make([]byte, 1<<20+2)}})
		for _, c := range []struct {
			index uint64
			room  int64
			want  error
		}{{6, 0, storage.ErrNoRoom}, {6, 1, nil}, {7, 1, storage.ErrNoRoom}, {7, 2, nil}} {
			*s.bytesLeft = c.room
			_, err := s.readEntry(c.index)
			r.is(err, c.want)
		}

		// The spill for a view follows the applied index, with a budget that doubles up to a limit.
		budgets = nil
		sm.spill = func(upTo uint64, budget int) (uint64, int, error) {
			if budgets = append(budgets, budget>>20); len(budgets) < 8 {
				g.applied.Add(1)
			}
			return upTo, 0, nil
		}
		s = &spillRequest{group: g, view: make(chan viewResult)}
		for i := range 8 {
			r.equal("view done", all(r.applier.spillOnce(s)), all(i == 7, nil))
		}
		r.equal("budgets in MiB, reached", all(budgets, s.upTo), "[[1 2 4 8 16 32 64 64] 12]")
	})
}
