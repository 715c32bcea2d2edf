package sim

import (
	"bytes"
	"errors"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// snapshotRequest is raft's request to send a snapshot.
type snapshotRequest struct {
	group *raftGroup
	term  uint64
	m     *pb.Message
}

// snapshotTransfer is a snapshot in transit.
type snapshotTransfer struct {
	from *raftGroup
	to   int
	m    *pb.Message
	body []byte
}

// snapshotInstall tracks the steps in which a snapshot replaces a raft group's state.
type snapshotInstall struct {
	job            *replica.AppendJob
	step           int
	transfer       *snapshotTransfer
	deferredWrites []logWrite // the group's writes, held back until the install ends
}

// takeSnapshot serves the oldest snapshot request. It first spills all payloads that the state
// refers to, so that the snapshot is self-contained.
func (l *process) takeSnapshot() bool {
	if len(l.snapshotRequests) == 0 {
		return false
	}
	x := l.snapshotRequests[0]
	l.snapshotRequests = append([]snapshotRequest(nil), l.snapshotRequests[1:]...)
	g, w, to := x.group, l.w, storage.ReplicaID(x.m.GetTo())
	if l.group(g.id) != g {
		return false
	}
	at := l.resolve(g.id, to)
	if g.leaderTerm != x.term || at == 0 || g.install != nil {
		g.catchUpTicks()
		g.core.ReportSnapshot(to, false)
		g.drain()
		return true
	}
	g.sm.spill(g, g.applied, 1<<30)
	state := l.states.Snapshot()
	defer state.Close()
	x.m.Snapshot = replica.SnapshotOf(g.appliedAt, g.conf, g.core.Status().Terms)
	var body bytes.Buffer
	lower, upper := g.sm.keyRange()
	_, err := storage.ExportRange(&body, state, lower, upper)
	w.must(err)
	w.snapshots = append(w.snapshots, snapshotTransfer{from: g, to: at, m: x.m, body: body.Bytes()})
	w.trace("%d.%d sends a snapshot at %d to %d", l.id, g.id, g.appliedAt.Index, to)
	return true
}

// deliverSnapshot removes the snapshot at the given index and delivers it, unless it is lost.
func (w *world) deliverSnapshot(at int, lost bool) bool {
	if at < 0 || at >= len(w.snapshots) {
		return false
	}
	p := w.snapshots[at]
	w.snapshots = append(append([]snapshotTransfer(nil), w.snapshots[:at]...), w.snapshots[at+1:]...)
	n := w.nodes[p.to]
	from := p.from.proc.id
	if lost || w.linkDown[w.linkIndex(from, p.to)] || n.proc == nil || n.proc.refusesRemoved(from) || !n.proc.receiveSnapshot(&p) {
		p.report(false)
	}
	return true
}

// report passes the transfer's result to the sender, if the sender is still running.
func (p *snapshotTransfer) report(ok bool) {
	g := p.from
	if g.proc.w.nodes[g.proc.id].proc != g.proc || g.proc.group(g.id) != g {
		return
	}
	g.catchUpTicks()
	g.core.ReportSnapshot(storage.ReplicaID(p.m.GetTo()), ok)
	g.drain()
}

// receiveSnapshot stages a snapshot and hands it to the core.
func (l *process) receiveSnapshot(p *snapshotTransfer) bool {
	w := l.w
	m := proto.CloneOf(p.m)
	g := l.group(p.from.id)
	if g == nil || g.replica != storage.ReplicaID(m.GetTo()) || g.install != nil || g.incoming != nil {
		return false
	}
	if replica.InstallOf(m.GetSnapshot()).To.Index <= g.applied {
		g.catchUpTicks()
		g.checkStepError(g.core.StepSnapshot(m)) // the core replies with its own index
		g.drain()
		return false
	}
	stage, err := l.states.NewStage(g.id)
	w.must(err)
	r := storage.NewRangeReader(bytes.NewReader(p.body))
	for {
		key, value, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		w.must(err)
		w.must(stage.Add(key, value))
	}
	w.must(stage.Seal())
	g.incoming = p
	g.catchUpTicks()
	g.checkStepError(g.core.StepSnapshot(m))
	g.drain()
	if g.incoming != nil && !g.accepted {
		g.incoming = nil
		w.must(l.states.DropStage(g.id))
		return false
	}
	return true
}

// termsKey returns the log key that stores the terms of a raft group's entries.
func termsKey(g storage.RaftGroupID) []byte { return []byte{'t', byte(g)} }

// installStep runs the next step of the snapshot install.
func (g *raftGroup) installStep() bool {
	x, l, w := g.install, g.proc, g.w
	if x == nil {
		return false
	}
	to := x.job.Install.To
	step := replica.InstallSteps()[x.step]
	x.step++
	w.trace("%d.%d installs %d: %s", l.id, g.id, to.Index, step)
	switch step {
	case replica.InstallMark:
		b := l.logs.NewBatch()
		b.PutInstallMarker(raftlog.InstallMarker{Group: g.id, Replica: g.replica, To: to})
		b.PutNodeRecord(termsKey(g.id), x.job.Terms.Marshal())
		l.commit(b)
	case replica.InstallState:
		l.applyAll(g)
		lower, upper := g.sm.keyRange()
		w.must(l.states.Install(g.id, lower, upper))
	case replica.InstallLog:
		b := l.logs.NewBatch()
		b.Reset(g.id, to, *x.job.HardState)
		b.Append(g.id, x.job.Entries)
		w.oracle.recordLogReset(g, to, *x.job.HardState, x.job.Entries)
		l.commit(b)
	case replica.InstallReload:
		w.must(g.sm.reload(l))
		if got, _, err := g.sm.appliedState(); err != nil || got != to.Index {
			w.violate("node %d: the installed state of group %d is at %d, not at %d", l.id, g.id, got, to.Index)
		}
		g.applied, g.appliedAt, g.conf, g.truncation = to.Index, to, x.job.Install.Conf, nil
		w.faults.snapshots += int(oneIf(g.part != nil))
		w.count(sealInstalled, g.isSealed())
		w.oracle.verify(g)
	case replica.InstallAcknowledge:
		g.install, g.incoming, g.accepted = nil, nil, false
		l.resumeWrites(x.deferredWrites)
		g.catchUpTicks()
		g.core.Appended(x.job)
		g.drain()
		if x.transfer != nil {
			x.transfer.report(true)
		}
	}
	return true
}

// resumeWrites queues the writes that an install held back. They go before the writes queued since
// then, which continue them.
func (l *process) resumeWrites(waiting []logWrite) {
	all := append([]logWrite(nil), l.writes[:l.written]...)
	all = append(all, waiting...)
	l.writes = append(all, l.writes[l.written:]...)
}

// applyAll applies all queued entries of one raft group.
func (l *process) applyAll(g *raftGroup) {
	var rest []pendingApply
	for _, it := range l.applies {
		if it.group != g {
			rest = append(rest, it)
			continue
		}
		for _, e := range it.job.Entries[it.done:] {
			g.applyOne(e)
		}
		g.catchUpTicks()
		g.core.Applied(it.job)
	}
	l.applies = rest
	g.drain()
}
