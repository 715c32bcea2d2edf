package sim

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/storage"
)

// This file stands in for node/internal/admin/split. Functions with the same name make the same decisions.

// splitJob builds the children of one parent on one node.
type splitJob struct {
	proc      *process
	split     repository.Split
	halves    *repository.Halves     // nil: nothing is prepared
	view      *storage.StateSnapshot // the state that the children have reached
	watch     *storage.Watch
	lastErase uint64
	ready     bool
}

// firstElection makes the replica of a new child campaign, until the group has left its first term.
type firstElection struct {
	term        uint64
	next, until time.Duration
}

// stepSplit takes this node's next steps. seed selects the step at which the node crashes while it starts the children, if any.
func (l *process) stepSplit(seed uint64) bool {
	v := l.store.View()
	if !v.Created() {
		return false
	}
	parent, due := l.dueParent(v)
	switch j := l.job; {
	case j != nil && (!due || j.split.Parent != parent):
		j.discard()
		l.job = nil
	case j == nil && due:
		l.job = &splitJob{proc: l, split: repository.Split{Layout: v.Cluster.Layout(), Parent: parent, HashSeed: v.Cluster.HashSeed}}
	case j != nil:
		if j.step(v, seed); l.w.nodes[l.id].proc != l {
			return true
		}
	}
	l.electFirstLeaders()
	return l.lead(v) || due
}

func (l *process) dueParent(v *meta.View) (partition.ID, bool) {
	layout := v.Cluster.Layout()
	_, retiring := v.RetiringParent()
	for _, g := range l.groups {
		if g.part == nil {
			continue
		}
		id := partitionOf(g.id)
		_, stays := v.ReplicaOn(g.id, l.ident)
		if layout.IsRetired(id) && len(l.unbornChildren(v, id)) > 0 ||
			id == layout.NextParent() && stays && (v.Cluster.WantsSplit() && !retiring || g.isSealed()) && !l.hasChild(id) {
			return id, true
		}
	}
	return 0, false
}

// isSealed reports whether a partition's replica has the seal. g may be nil.
func (g *raftGroup) isSealed() bool {
	if g == nil || g.part == nil {
		return false
	}
	_, sealed := g.part.machine.Sealed()
	return sealed
}

func (l *process) replicaRecords() []storage.ReplicaRecord {
	records, err := l.logs.Replicas()
	l.must(err)
	return records
}

func (l *process) hasRecord(id partition.ID) bool {
	return slices.ContainsFunc(l.replicaRecords(), func(r storage.ReplicaRecord) bool { return r.Group == meta.RaftGroupOf(id) })
}

func (l *process) hasChild(parent partition.ID) bool {
	children := l.layout().Children(parent)
	return l.hasRecord(children[0]) || l.hasRecord(children[1])
}

func (l *process) canFinish(parent partition.ID) bool {
	return l.group(meta.RaftGroupOf(parent)).isSealed()
}

func (l *process) unbornChildren(v *meta.View, parent partition.ID) (list []meta.Replica) {
	if _, getsSeal := v.ReplicaOn(meta.RaftGroupOf(parent), l.ident); !getsSeal && !l.canFinish(parent) || l.hasChild(parent) {
		return nil
	}
	for _, child := range v.Cluster.Layout().Children(parent) {
		p, _ := v.Placement(meta.RaftGroupOf(child))
		if id, here := v.ReplicaOn(meta.RaftGroupOf(child), l.ident); here && slices.Contains(slices.Concat(p.FirstVoters, p.FirstLearners), id) {
			r, _ := v.Replica(p.Group, id)
			list = append(list, r)
		}
	}
	return list
}

// holds reports whether a split needs a replica on this node to be neither started nor deleted.
func (l *process) holds(v *meta.View, r meta.Replica) bool {
	if r.Group == meta.MetaGroup || v.Cluster.Splits == 0 {
		return false
	}
	layout, id := v.Cluster.Layout(), partitionOf(r.Group)
	if !r.State.Runs() {
		return layout.IsRetired(id) && l.canFinish(id) && len(l.unbornChildren(v, id)) > 0 || l.isBuilding(id)
	}
	parent, isChild := layout.Parent(id)
	return isChild && l.group(r.Group) == nil && l.quarantined[r.Group] == 0 && (len(l.unbornChildren(v, parent)) > 0 || l.isBuilding(parent))
}

func (l *process) isBuilding(parent partition.ID) bool {
	return l.job != nil && l.job.split.Parent == parent
}

// wipeUnfinished deletes the children that an earlier process has not recorded, and the replicas that it had begun to delete.
func (l *process) wipeUnfinished() {
	for _, r := range l.replicaRecords() {
		if r.Group == meta.MetaGroup {
			continue
		}
		if r.State == storage.ReplicaTombstone {
			l.wipePartition(partitionOf(r.Group))
			if _, last := l.logs.Bounds(r.Group); last != 0 {
				l.deleteLog(r.Group)
			}
		}
		for _, child := range l.layout().Children(partitionOf(r.Group)) {
			if !l.hasRecord(child) {
				l.w.count(childWiped, l.wipePartition(child))
			}
		}
	}
}

func (l *process) wipePartition(id partition.ID) (found bool) {
	if found = l.hasRecords(id); found {
		l.deleteState(&partitionMachine{w: l.w, id: meta.RaftGroupOf(id)})
	}
	return found
}

// lead seals the next parent or reports its seal to meta, if this node leads it.
func (l *process) lead(v *meta.View) bool {
	parent := v.Cluster.Layout().NextParent()
	g := l.group(meta.RaftGroupOf(parent))
	if _, retiring := v.RetiringParent(); retiring || g == nil || g.leaderTerm == 0 {
		return false
	}
	if g.isSealed() {
		return l.startCall("split", &meta.Split{Parent: parent}, func(meta.Result, error) {})
	}
	d := g.leader
	if d == nil || d.sealing || !d.isConfigured() || !v.Cluster.WantsSplit() || !l.areReplicasReady(v, g.id) {
		return false
	}
	d.sealing = true
	d.filterCommands = append(d.filterCommands, leaderCommand{add: (*repository.EntryBuilder).AddSeal, done: func(*repository.Results, bool) { d.sealing = false }})
	return true
}

// areReplicasReady asks the voters without any delay. A node that is down or cut off does not answer.
func (l *process) areReplicasReady(v *meta.View, g storage.RaftGroupID) bool {
	w, isReady := l.w, func(x *process) bool { return x.isBuilding(partitionOf(g)) && x.job.ready }
	p, _ := v.Placement(g)
	if m := l.group(meta.MetaGroup); !isReady(l) || p.Moving() || m == nil || m.core.Status().Leader == 0 {
		return false
	}
	voters, answers := 0, 0
	for _, r := range v.DesiredReplicas(g) {
		if r.Role != meta.Voter {
			continue
		}
		voters++
		if i := w.machineOf(r.Node); i != 0 && w.nodes[i].proc != nil && w.areLinked(l.id, i) {
			if answers++; !isReady(w.nodes[i].proc) {
				return false
			}
		}
	}
	return answers > voters/2
}

func (w *world) areLinked(a, b int) bool {
	return a == b || !w.linkDown[w.linkIndex(a, b)] && !w.linkDown[w.linkIndex(b, a)]
}

func (l *process) electFirstLeaders() {
	const pause = 20 * time.Millisecond
	for _, g := range l.groups {
		if x := &g.firstElection; x.next <= l.w.now && l.w.now < x.until && g.core.Status().Term <= x.term {
			x.next = l.w.now + pause
			g.catchUpTicks()
			_ = g.core.Campaign() // after an error, raft campaigns again at the election timeout
			g.drain()
		}
	}
}

func (j *splitJob) children() [2]partition.ID { return j.split.Layout.Children(j.split.Parent) }

func (j *splitJob) step(v *meta.View, seed uint64) {
	switch g := j.proc.group(meta.RaftGroupOf(j.split.Parent)); {
	case g.install != nil: // the state is being replaced
	case !g.isSealed():
		first := j.halves == nil
		j.ready = j.runRound(g) && !first
	case v.Cluster.Layout().IsRetired(j.split.Parent):
		j.startChildren(g, v, seed)
	}
}

// sourceOf returns a snapshot of a replica's records, with its payloads. The log must not be truncated while they are read.
func sourceOf(g *raftGroup, state *storage.StateSnapshot) *repository.SpilledView {
	return &repository.SpilledView{Partition: partitionOf(g.id), State: stateReader{state}, Read: g.entryData}
}

// runRound brings the children to the parent's present state. If they are outdated, it deletes them and returns false.
func (j *splitJob) runRound(g *raftGroup) bool {
	l, earlier := j.proc, j.view
	j.view = l.states.Snapshot()
	parent := sourceOf(g, j.view)
	lastErase, err := j.split.LastErase(parent.State)
	l.must(err)
	if j.halves == nil {
		j.lastErase = lastErase
		j.copyAll(parent)
		return true
	}
	defer earlier.Close()
	changes := storage.MergeChanges(j.watch.Cut())
	if changes.Replaced || lastErase != j.lastErase {
		l.w.acted[childrenOutdated]++
		j.discard()
		return false
	}
	l.w.count(childrenCaughtUp, len(changes.Keys)+len(changes.Unknown) > 0)
	j.write(func(to *halfBatches) error { return j.halves.CatchUp(stateReader{earlier}, parent, changes, to) })
	return true
}

func (j *splitJob) copyAll(parent *repository.SpilledView) {
	l := j.proc
	lower, _ := repository.KeyRange(j.split.Parent)
	j.watch = l.states.Watch(lower, []int{200, 1 << 20}[l.id%2], repository.IsLocalKey) // the small watch often forgets keys
	var stages [2]*storage.Stage
	var err error
	for half, id := range j.children() {
		stages[half], err = l.states.NewStage(meta.RaftGroupOf(id))
		l.must(err)
	}
	j.halves, err = j.split.Prepare(parent, func(half int, key, value []byte) error { return stages[half].Add(key, value) })
	l.must(err)
	for half, id := range j.children() {
		lower, upper := repository.KeyRange(id)
		l.must(stages[half].Seal())
		l.must(l.states.Install(meta.RaftGroupOf(id), lower, upper))
	}
}

// halfBatches implements repository.HalfWriter.
type halfBatches [2]*storage.StateBatch

func (b *halfBatches) Set(half int, key, value []byte) error {
	b[half].Set(key, value)
	return nil
}

func (b *halfBatches) Delete(half int, key []byte) error {
	b[half].Delete(key)
	return nil
}

func (b *halfBatches) DeleteRange(half int, lower, upper []byte) error {
	b[half].DeleteRange(lower, upper)
	return nil
}

func (j *splitJob) write(fill func(*halfBatches) error) {
	l := j.proc
	batches := halfBatches{l.states.NewBatch(), l.states.NewBatch()}
	l.must(fill(&batches))
	for _, b := range batches {
		l.must(b.Commit())
	}
}

// stop forgets what is prepared.
func (j *splitJob) stop() {
	if j.halves != nil {
		j.watch.Close()
		j.proc.must(j.view.Close())
	}
	j.halves, j.view, j.watch, j.ready = nil, nil, nil, false
}

// discard deletes the prepared children.
func (j *splitJob) discard() {
	for _, id := range j.children() {
		if j.halves != nil && j.proc.group(meta.RaftGroupOf(id)) == nil {
			j.proc.wipePartition(id)
		}
	}
	j.stop()
}

// startChildren completes the children, makes them durable, records their replicas and starts them. If seed modulo 16 is a step's
// index, the node crashes after that step.
func (j *splitJob) startChildren(g *raftGroup, v *meta.View, seed uint64) {
	l, unborn := j.proc, j.proc.unbornChildren(v, j.split.Parent)
	seal, _ := g.part.machine.Sealed()
	start := storage.LogPosition{Index: seal.Index, Term: seal.Term + 1}
	l.w.trace("%d.%d starts %d children at %d", l.id, g.id, len(unborn), start.Index)
	l.w.count(childrenBuiltLate, j.halves == nil)
	for i, step := range []func(){
		func() { j.complete(g, v, seal.Index) },
		func() { l.must(l.states.Flush()) },
		func() { j.record(unborn, start) },
	} {
		if step(); int(seed%16) == i {
			l.w.acted[crashedAtBirth]++
			l.crash(seed)
			return
		}
	}
	l.job = nil
	for _, r := range unborn {
		l.open(r.Group, r.ID, true)
		if child := l.group(r.Group); child != nil && g.leaderTerm != 0 {
			child.firstElection = firstElection{term: start.Term, until: l.w.now + time.Second}
		}
	}
}

func (j *splitJob) complete(g *raftGroup, v *meta.View, index uint64) {
	var confs [2][]byte
	for half, id := range j.children() {
		confs[half] = firstConf(v, meta.RaftGroupOf(id)).Marshal()
	}
	if !j.runRound(g) {
		j.runRound(g)
	}
	j.write(func(to *halfBatches) error { return j.halves.Complete(stateReader{j.view}, index, confs, to.Set) })
	j.stop()
}

func firstConf(v *meta.View, child storage.RaftGroupID) replica.Conf {
	p, _ := v.Placement(child)
	return replica.Conf{Voters: p.FirstVoters, Learners: p.FirstLearners}
}

// record creates the children's replicas in one batch, as cluster.Engine.AddChildren does. It deletes a child that is not wanted here.
func (j *splitJob) record(unborn []meta.Replica, start storage.LogPosition) {
	l := j.proc
	for _, id := range j.children() {
		if !slices.ContainsFunc(unborn, func(r meta.Replica) bool { return r.Group == meta.RaftGroupOf(id) }) {
			l.wipePartition(id)
		}
	}
	b := l.logs.NewBatch()
	for _, r := range unborn {
		b.PutReplica(storage.ReplicaRecord{Group: r.Group, Replica: r.ID, State: storage.ReplicaLive, Truncated: start})
		b.SetHardState(r.Group, storage.HardState{Term: start.Term, Commit: start.Index})
	}
	l.commit(b)
}
