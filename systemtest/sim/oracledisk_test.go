package sim

import (
	"slices"

	"github.com/waystation/waystation/storage"
)

// checkDurable checks, before an acknowledgement, that a majority of voters has synced the entry.
// Any recent configuration counts, because a configuration takes effect only when it is applied.
func (o *oracle) checkDurable(g *raftGroup, index, term uint64) {
	t := o.groups[g.id]
	if o.onMajority(g.id, index, term) || index <= t.onceDurableTo || t.onceDurable[[2]uint64{index, term}] {
		return
	}
	o.w.violate("entry %d of group %d is acknowledged, and not synced on a majority of %v", index, g.id, t.conf)
}

func (o *oracle) onMajority(g storage.RaftGroupID, index, term uint64) bool {
	for _, c := range o.groups[g].recentConfs() {
		if o.majority(g, c.Voters, index, term) && o.majority(g, c.Outgoing, index, term) {
			return true
		}
	}
	return false
}

func (o *oracle) majority(g storage.RaftGroupID, voters []storage.ReplicaID, index, term uint64) bool {
	have := 0
	for _, id := range voters {
		if o.hasSynced(g, id, index, term) {
			have++
		}
	}
	return have > len(voters)/2 || len(voters) == 0
}

// hasSynced reports whether a replica has synced an entry. For a lost replica, it uses the log from before the loss.
func (o *oracle) hasSynced(g storage.RaftGroupID, id storage.ReplicaID, index, term uint64) bool {
	holds := func(m logModel) bool { return m.id == id && m.synced.has(index, term) }
	if i := o.w.machineWith(id); i != 0 {
		if m := o.w.nodes[i].logModels[g]; m != nil && holds(*m) {
			return true
		}
	}
	return slices.ContainsFunc(o.groups[g].lostLogs, holds)
}

// recordLogReset updates the log model when a snapshot replaces the log.
func (o *oracle) recordLogReset(g *raftGroup, to storage.LogPosition, hs storage.HardState, entries []storage.Entry) {
	m := g.proc.logModels[g.id]
	m.writtenHardState = hs
	m.written = logTerms{truncated: to.Index}
	for _, e := range entries {
		m.written.list = append(m.written.list, e.Term)
	}
}

// recordWrite updates the log model after a write. It checks that the log has no gap, and that
// entries with the same index and term are equal on all nodes.
func (o *oracle) recordWrite(n *node, it *logWrite) {
	g := it.group.id
	m := n.logModels[g]
	if it.job == nil {
		m.written.truncateTo(it.truncate.Index)
		return
	}
	if it.job.HardState != nil {
		m.writtenHardState = *it.job.HardState
	}
	for _, e := range it.job.Entries {
		at := e.Index - m.written.truncated - 1
		if at > uint64(len(m.written.list)) {
			o.w.violate("node %d wrote entry %d of group %d behind %d", n.id, e.Index, g, m.written.truncated+uint64(len(m.written.list)))
		}
		m.written.list = append(append([]uint64(nil), m.written.list[:at]...), e.Term)
		key, data := [2]uint64{e.Index, e.Term}, hashOf(e.Data)
		if known, ok := o.groups[g].logged[key]; ok && known != data {
			o.w.violate("node %d wrote another entry %d of term %d into group %d than another node", n.id, e.Index, e.Term, g)
		}
		o.groups[g].logged[key] = data
	}
}

// checkStart checks the log and the state that a starting replica finds on its disk.
func (o *oracle) checkStart(n *node, g *raftGroup) {
	l, t := g.proc, o.groups[g.id]
	first, last := l.logs.Bounds(g.id)
	m := &logModel{id: g.replica, written: logTerms{truncated: first - 1}}
	before := l.logs.Truncated(g.id).Term
	for i := first; i <= last; i++ {
		ents, err := l.logs.Entries(g.id, i, i+1, 0)
		o.w.must(err)
		e := &ents[0]
		if e.Term < before {
			o.w.violate("node %d: entry %d of group %d has term %d behind term %d", n.id, i, g.id, e.Term, before)
		}
		if t.logged[[2]uint64{i, e.Term}] != hashOf(e.Data) {
			o.w.violate("node %d: entry %d of group %d is not what was written", n.id, i, g.id)
		}
		before = e.Term
		m.written.list = append(m.written.list, e.Term)
	}
	m.synced = m.written
	var err error
	m.writtenHardState, err = l.logs.HardState(g.id)
	o.w.must(err)
	m.syncedHardState = m.writtenHardState
	if was := n.logModels[g.id]; was != nil && was.id == g.replica {
		o.checkNothingForgotten(n, g, was, m)
	}
	n.logModels[g.id] = m
	o.verify(g)
}

// checkNothingForgotten checks that a restarted replica still has its synced vote and entries.
func (o *oracle) checkNothingForgotten(n *node, g *raftGroup, was, is *logModel) {
	a, b := was.syncedHardState, is.writtenHardState
	if b.Term < a.Term || b.Term == a.Term && a.Vote != 0 && b.Vote != a.Vote {
		o.w.violate("node %d: the replica of group %d had voted for %d in term %d, and now knows of %d in term %d", n.id, g.id, a.Vote, a.Term, b.Vote, b.Term)
	}
	x, y := was.synced, is.written
	if len(x.list) == 0 {
		return
	}
	last := x.truncated + uint64(len(x.list))
	term := x.list[len(x.list)-1]
	overwritten := len(y.list) > 0 && y.list[len(y.list)-1] > term || b.Term > term && y.overwrote(x)
	if !overwritten && !y.has(last, term) {
		o.w.violate("node %d: the replica of group %d had entry %d of term %d, and has it no more", n.id, g.id, last, term)
	}
}
