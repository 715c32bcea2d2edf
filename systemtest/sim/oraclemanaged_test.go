package sim

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// In a managed run the oracle follows each entry's commands in order. It decides by its own rules which
// packets wait in which lane. Maintenance works in steps, so the oracle takes three facts from the
// product, and checks that each is allowed: which packets have expired, which are no longer stored
// (oraclestored_test.go), and when a walk has reached a lane (oraclemark_test.go).

// The tables that the oracle reads: see docs/internals/state-format.md.
const (
	tableRepo         = 0x03
	tableDead         = 0x0a
	tableResult       = 0x11
	tableRedriven     = 0x13
	tableNamespace    = 0x15
	tableNamespaceAge = 0x16
	tableTaken        = 0x1b
	tableKept         = 0x1c
	tableKeptAge      = 0x1d
	tableScheduleTime = 0x25
	tableGap          = 0x27
	tableNewest       = 0x28
	tableBorrower     = 0x29
	tableOutput       = 0x2a
	tableOutputPage   = 0x2b
	tableFinished     = 0x2f
	tableTally        = 0x30
)

// allPackets is a limit above the packets of any run.
const allPackets = 1 << 20

// managedModel is the part of a partition's model that only managed runs use.
type managedModel struct {
	namespaces map[namespace.ID]repository.NamespaceConfig
	groups     map[repository.GroupID]*consumerModel
	dropped    map[repository.GroupID]bool
	revision   uint64           // of the schedules
	lastTimes  map[uint64]int64 // by schedule, including deleted ones
	erased     []erasedPacket
	surveyedMs int64 // the latest time for which a leader has read a tenant's use
	healedMs   int64 // the log time at which the faults ended

	finished    map[string]string // the key of each finished repository
	finishedSeq repository.Seq    // the highest sequence of any repository that was finished
}

// consumerModel is a consumer group in one partition.
type consumerModel struct {
	*groupSpec
	since    uint64   // the entry that created it
	sought   bool     // a seek has replaced its start
	requests []uint64 // of its marks
	// A hold is a pause of the group that a worker has requested. holdEpoch identifies the newest hold, and all holds end by heldUntilMs.
	holdEpoch   uint64
	holdResumes uint32 // the highest resume counter that the partition has seen
	heldUntilMs int64
}

func newManagedModel() *managedModel {
	return &managedModel{
		namespaces: map[namespace.ID]repository.NamespaceConfig{namespace.Default: {}},
		groups:     map[repository.GroupID]*consumerModel{}, dropped: map[repository.GroupID]bool{}, lastTimes: map[uint64]int64{},
		finished: map[string]string{},
	}
}

// limits returns a namespace's limits, completed with the cluster's.
func (t *groupModel) limits(w *world, id namespace.ID) repository.Limits {
	l, c := t.managed.namespaces[id].Limits, w.partitionConfig()
	l.RetentionMs, l.DedupWindowMs = cmp.Or(l.RetentionMs, c.RetentionMs), cmp.Or(l.DedupWindowMs, c.DedupWindowMs)
	l.BacklogPackets = cmp.Or(l.BacklogPackets, c.BacklogPackets)
	return l
}

// groupsIn returns a namespace's groups, by id.
func (t *groupModel) groupsIn(ns namespace.ID) (list []*consumerModel) {
	for _, g := range t.managed.groups {
		if g.ns == ns {
			list = append(list, g)
		}
	}
	slices.SortFunc(list, func(a, b *consumerModel) int { return cmp.Compare(a.id, b.id) })
	return list
}

// entryCheck judges one entry of a managed run.
type entryCheck struct {
	*groupModel
	w         *world
	partition storage.RaftGroupID
	index     uint64
	m         *repository.Machine // after the entry
	res       *repository.Results

	stored        map[string]map[repository.Seq]bool // after the entry
	least         map[namespace.ID]repository.Limits // the lowest limits during the entry
	deadWrites    []deadLetterWrite
	expiries      []expiry
	fullest       map[string]int  // by repository, the most stored packets after one was accepted, including those that are evicted
	refused       map[string]bool // repositories whose backlog was full
	droppedNow    []*consumerModel
	withdrawnSeen int
	scheduledSeen int
	outputsSeen   int
	supersessions []supersession
	forgotten     []string // the repositories whose records are deleted by this entry
	finished      []string // the repositories that this entry moves into a bucket
	dropsBucket   bool     // this entry drops a bucket that may have finished repositories
	switched      bool     // a namespace has changed whether it allows untaken packets
	reordered     bool     // a packet was superseded, or published by a settlement
}

// expiry is a dead letter that a time to live, the retention or parking has caused.
type expiry struct {
	deadLetterWrite
	parkTo repository.Seq // the lane's, after the entry's settlements
	waited bool           // the model had the packet in the lane
}

func (o *oracle) checkManaged(g *raftGroup, index uint64, x *proposedEntry, eff *repository.Effects, m *repository.Machine) {
	e := &entryCheck{
		groupModel: o.groups[g.id], w: o.w, partition: g.id, index: index, m: m, res: &eff.Results,
		least: map[namespace.ID]repository.Limits{}, fullest: map[string]int{}, refused: map[string]bool{},
	}
	for id := range e.managed.namespaces {
		e.least[id] = e.limits(e.w, id)
	}
	e.readStored()
	e.readDeadLetters(eff)
	e.readSupersessions(eff)
	e.readForgotten(eff)
	e.endDelays(eff)
	for i := range x.settles {
		e.settle(x, i)
	}
	for i := range e.expiries {
		e.expiries[i].parkTo = e.lane(e.expiries[i].group, e.expiries[i].repo).parkTo
	}
	e.expire(func(y *expiry) bool { return !e.isLeased(y.laneKey, y.seq) && !isGranted(x, e.res, y) })
	for i := range x.grants {
		e.grant(x, i)
	}
	for i := range e.res.Revoked {
		if x := &e.res.Revoked[i]; x.Cause != repository.RevokedBySuccessor {
			e.revoke(x)
		}
	}
	e.expire(func(*expiry) bool { return true })
	e.noteReleased()
	for _, c := range x.commands {
		if c.check != nil {
			c.check(e)
		}
		if c.dead != nil { // it has the entry to itself
			e.checkDeadLetterCommand(e.w, c.dead, &e.res.Dead[0], e.removeDeadLetter)
		}
	}
	e.supersedeRevoked()
	e.moveRedriven(eff)
	e.expire(func(*expiry) bool { return true }) // in the groups that the entry has created
	if e.dropsBucket {
		e.forgottenSeq = max(e.forgottenSeq, e.managed.finishedSeq)
	}
	for _, repo := range e.forgotten {
		e.forget(repo)
	}
	for i := range x.packets {
		e.publish(x.packets[i].p, &e.res.Publish[i])
	}
	e.checkSupersessions()
	e.checkExpiries()
	e.recordDeadLetters()
	e.checkRevocations()
	e.noteReleased()
	e.checkStored()
	e.checkGroups()
	e.checkFinished()
	e.learnStartedHolds()
	if e.w.settings.Costly > 0 && len(x.settles)+len(x.grants) > 0 {
		e.checkCharges()
	}
}

// openItems returns the unsettled packets of the lane's lease.
func (l *laneModel) openItems() []repository.Seq {
	return slices.DeleteFunc(slices.Clone(l.items), func(seq repository.Seq) bool { return l.ended[seq] })
}

func (e *entryCheck) isLeased(k laneKey, seq repository.Seq) bool {
	l := e.lane(k.group, k.repo)
	return !l.ended[seq] && slices.Contains(l.items, seq)
}

// isInFlight reports whether a packet cannot leave its lane without ending the lease.
func (e *entryCheck) isInFlight(k laneKey, seq repository.Seq) bool {
	return e.isLeased(k, seq) && !e.isReturned(e.lane(k.group, k.repo), seq)
}

// isReturned reports whether the log says that the worker has given up a packet.
func (t *groupModel) isReturned(l *laneModel, seq repository.Seq) bool {
	return l.holder.storedReturn != 0 && seq >= l.holder.storedReturn
}

func isGranted(x *proposedEntry, res *repository.Results, y *expiry) bool {
	for i := range x.grants {
		if c := &x.grants[i].cmd; c.Group == y.group && string(c.Repo) == y.repo &&
			slices.ContainsFunc(res.Grants[i].Packets, func(p repository.GrantedPacket) bool { return p.Seq == y.seq }) {
			return true
		}
	}
	return false
}

func (e *entryCheck) settle(x *proposedEntry, i int) {
	s := &x.settles[i].cmd
	l := e.lane(s.Group, string(s.Repo))
	open, token := l.openItems(), l.token
	_, exists := e.m.GroupByID(s.Group)
	e.checkSettlement(e.w, partitionOf(e.partition), s, &e.res.Settles[i], !exists || len(e.res.Withdrawn) > 0)
	for _, seq := range open {
		if l.ended[seq] {
			e.leave(l, string(s.Repo), seq)
		}
	}
	if l.charge != nil && l.token != token {
		e.discharge(s, l.charge)
		e.supersede(laneKey{s.Group, string(s.Repo)}, 0)
	}
	e.publishNext(s, slices.DeleteFunc(open, func(seq repository.Seq) bool {
		return s.Token != token || e.res.Settles[i].Code != repository.OK || seq > s.Through && !slices.Contains(s.Ahead, seq)
	}))
}

// leave takes a waiting packet out of a lane.
func (e *entryCheck) leave(l *laneModel, repo string, seq repository.Seq) {
	f := e.repos[repo].fates[seq]
	l.ended[seq], f.taken, f.passed = true, true, true
	if len(l.marks) > 0 {
		l.leftDuringWalk[seq] = true
	}
}

// expire ends those of the entry's expired packets for which now is true.
func (e *entryCheck) expire(now func(*expiry) bool) {
	for i := range e.expiries {
		y := &e.expiries[i]
		if y.waited || e.managed.groups[y.group] == nil || !now(y) {
			continue
		}
		l := e.lane(y.group, y.repo)
		blocks := y.reason == repository.ReasonRetention && e.blocksAtRetention(y.laneKey) && !e.couldStopNewer(y.laneKey, y.seq)
		// One entry can both finish a seek and expire a packet that the seek has queued again. The model completes the seek afterwards.
		if l.ended[y.seq] && (!blocks || !l.seeks(e.repos[y.repo], y.seq, e.index)) {
			continue
		}
		if e.isLeased(y.laneKey, y.seq) {
			e.w.violate("packet %d of %q expired under a lease of group %d", y.seq, y.repo, y.group)
		}
		y.waited = true
		if blocks {
			l.blocked = y.seq
			delete(l.attempts, y.seq) // a redrive starts them again
		} else {
			e.leave(l, y.repo, y.seq)
		}
	}
}

// checkExpiries checks that only overdue or parked packets have ended, and only where they waited.
func (e *entryCheck) checkExpiries() {
	for _, y := range e.expiries {
		g, r := e.managed.groups[y.group], e.repos[y.repo]
		if parked := y.reason == repository.ReasonParked; parked && y.seq > y.parkTo || !parked && !e.isOverdue(r, y.seq) {
			e.w.violate("%s is a dead letter after %d ms: %s", r.bySeq[y.seq], e.timeMs-r.atMs[y.seq], y.reason)
		}
		if g == nil {
			continue
		}
		marks := e.lane(y.group, y.repo).marks
		switch {
		case !g.takes(r.bySeq[y.seq]) || !y.waited && len(marks) == 0 && g.since != e.index:
			e.w.violate("%s is a dead letter of group %d, where it did not wait", r.bySeq[y.seq], y.group)
		case len(marks) == 1 && marks[0].entry < e.index && marks[0].passes(e.lane(y.group, y.repo), r, y.seq) && e.lane(y.group, y.repo).inPlace[r.bySeq[y.seq].priority].seq != y.seq:
			e.w.violate("%s is a dead letter of group %d, after a mark has passed it", r.bySeq[y.seq], y.group)
		}
		e.w.count(packetExpired, y.reason != repository.ReasonParked)
	}
}

func (e *entryCheck) grant(x *proposedEntry, i int) {
	c, r := &x.grants[i].cmd, &e.res.Grants[i]
	w, g, repo := e.w, e.managed.groups[c.Group], string(c.Repo)
	paused := e.consumers[c.Group].Paused
	e.supersede(laneKey{c.Group, repo}, 0)
	if r.Code != repository.OK {
		e.endTooCostly(c, e.tenantOf(x, c))
		w.trace("%q of %d not granted: code %d", repo, c.Group, r.Code)
		w.count(grantPaused, paused)
		return
	}
	l := e.lane(c.Group, repo)
	switch {
	case g == nil:
		w.violate("lane %q of group %d: granted, and the group does not exist", repo, c.Group)
	case paused:
		w.violate("lane %q of group %d: granted while the group is paused", repo, c.Group)
	case len(l.marks) > 0:
		w.violate("lane %q of group %d: granted before a seek or purge has reached it", repo, c.Group)
	}
	if r.Token == c.Grows {
		e.grow(c, r)
		return
	}
	w.count(grantedAhead, c.Grows != 0)
	e.checkGrant(w, e.index, x.leader, &x.grants[i], r)
	if w.settings.Costly > 0 {
		e.charge(g, l, repo, e.tenantOf(x, c), x.grants[i].claim)
	}
	for i, seq := range l.items {
		e.checkNewest(laneKey{c.Group, repo}, &r.Packets[i])
		l.restartOutput(e.repos[repo].origin(seq))
		w.count(grantedInNamespace, g.ns != namespace.Default)
		w.count(grantedByRepo, len(g.repos.patterns) > 0)
		w.count(grantedByKind, len(g.kinds.patterns) > 0)
		w.count(grantedAgain, l.acked[seq] || l.rewoundAt[seq] != 0 && g.sought)
	}
}

// revoke ends a lease without a settlement.
func (e *entryCheck) revoke(x *repository.Revocation) {
	l := e.lane(x.Group, x.Repo)
	open := l.openItems()
	if l.token != x.Token || x.Cause == repository.RevokedByCancel && !slices.Contains(open, x.Seq) || e.isReturned(l, x.Seq) {
		e.w.violate("lane %q of group %d: revoked %+v, the lease is %d of %v", x.Repo, x.Group, *x, l.token, open)
	}
	e.w.endHeldLeases(x.Group, x.Repo, x.Token)
	l.endLease(endedLease{through: open[0] - 1, kind: repository.SettleRelease})
}

// checkRevocations checks that each revoked lease had a cause.
func (e *entryCheck) checkRevocations() {
	for _, x := range e.res.Revoked {
		if x.Cause == repository.RevokedBySuccessor {
			continue // checkLane verifies this kind of revocation
		}
		r, l, byCancel := e.repos[x.Repo], e.lane(x.Group, x.Repo), x.Cause == repository.RevokedByCancel
		if byCancel && !r.fates[r.origin(x.Seq)].withdrawn && !l.cancelled[r.origin(x.Seq)] || !byCancel && e.managed.groups[x.Group] != nil && len(l.marks) == 0 {
			e.w.violate("lane %q of group %d: revoked without a cause: %+v", x.Repo, x.Group, x)
		}
		e.w.count(revokedByCancel, byCancel)
		e.w.count(revokedByMark, !byCancel)
	}
}

func (e *entryCheck) setNamespace(c repository.NamespaceConfig) {
	if c.Version <= e.managed.namespaces[c.ID].Version {
		return
	}
	e.managed.namespaces[c.ID] = c
	l := e.limits(e.w, c.ID)
	if old, ok := e.least[c.ID]; ok {
		l.RetentionMs, l.KeepMs, l.BacklogPackets = min(l.RetentionMs, old.RetentionMs), min(l.KeepMs, old.KeepMs), min(l.BacklogPackets, old.BacklogPackets)
		e.switched = e.switched || l.AllowUntaken != old.AllowUntaken
	}
	e.least[c.ID] = l
	e.w.progress++
}

func (e *entryCheck) hasNamespace(id namespace.ID) bool {
	_, ok := e.managed.namespaces[id]
	return ok
}

func (e *entryCheck) dropNamespace(id namespace.ID) {
	for _, g := range e.groupsIn(id) {
		e.dropGroup(g.id)
	}
	e.w.count(namespaceDeleted, e.hasNamespace(id))
	delete(e.managed.namespaces, id)
}

// setGroup changes or creates a group. Only the product knows whether the removal of an earlier group
// with this id has ended.
func (e *entryCheck) setGroup(c *repository.GroupConfig) {
	if old, ok := e.consumers[c.ID]; ok {
		if c.Version > old.Version {
			if c.Joins != old.Joins {
				e.leavePool(&old)
			}
			e.consumers[c.ID] = *c
			e.learnResumes(c)
		}
		return
	}
	g := &consumerModel{groupSpec: e.w.catalog.group(c.ID), since: e.index}
	if _, exists := e.m.GroupByID(c.ID); !e.hasNamespace(g.ns) || e.managed.dropped[c.ID] && !exists {
		return
	}
	e.noteReleased() // this entry may also have deleted a group, and so released packets that match the new group
	e.consumers[c.ID], e.managed.groups[c.ID] = *c, g
	// A deleted group that is created again has forgotten its charges, and may return the share that they use.
	e.w.charges = slices.DeleteFunc(e.w.charges, func(x *chargeModel) bool {
		return x.group == c.ID && (x.partition == e.partition || x.windowsOf == e.partition)
	})
	e.learnResumes(c)
	past := c.Start != repository.StartLatest && c.StartMs <= e.timeMs
	for _, repo := range e.w.repos(int(e.partition)) {
		delete(e.lanes, laneKey{c.ID, repo})
		l, r := e.lane(c.ID, repo), e.repos[repo]
		for seq := r.floor + 1; seq <= r.head; seq++ {
			l.ended[seq] = !past || g.isFiltered() || !g.takes(r.bySeq[seq]) || !e.stored[repo][seq] || r.atMs[seq] < c.StartMs
		}
		if past && g.isFiltered() && namespace.Of(repo) == g.ns { // it starts like a seek
			l.marks = []markModel{{repository.Mark{Kind: repository.MarkSeek, AtMs: c.StartMs}, e.index}}
		}
	}
	e.w.progress++
	shown := *c
	shown.Further, shown.Shared = nil, nil // an address in the trace would make the run unrepeatable
	e.w.trace("group %d made: %+v", c.ID, shown)
}

// dropGroup deletes a group. Its removal releases the packets that waited for it.
func (e *entryCheck) dropGroup(id repository.GroupID) {
	g := e.managed.groups[id]
	if g == nil {
		return
	}
	for _, repo := range e.w.reposIn(int(e.partition), g.ns) {
		l, r := e.lane(id, repo), e.repos[repo]
		for seq := r.floor + 1; seq <= r.head; seq++ {
			f := r.fates[seq]
			f.taken = f.taken || !l.ended[seq] || g.takes(r.bySeq[seq]) && (g.since == e.index || l.seeks(r, seq, e.index+1))
			f.passed = f.passed || !l.ended[seq] && len(l.marks) == 0
			f.orphaned = f.orphaned || f.taken
		}
	}
	e.leavePool(new(e.consumers[id]))
	e.recordDroppedGroup(e.w, id)
	delete(e.managed.groups, id)
	e.managed.dropped[id], e.droppedNow = true, append(e.droppedNow, g)
}

// publish checks the result for a packet, and adds an accepted one to the lanes that take it.
func (e *entryCheck) publish(p *sentPacket, res *repository.PublishResult) {
	w, r, ns := e.w, e.repos[p.repo], namespace.Of(p.repo)
	if e.hasNamespace(ns) == (res.Code == repository.UnknownNamespace) {
		w.violate("%s: code %d, its namespace exists: %v", p, res.Code, e.hasNamespace(ns))
	}
	e.checkWaitingID(p, res)
	e.checkPublish(w, p, res)
	e.refused[p.repo] = e.refused[p.repo] || res.Code == repository.BacklogFull
	if res.Code != repository.OK {
		return
	}
	f := &packetFate{index: e.index, stored: true, level: e.level}
	r.fates[res.Seq] = f
	e.fullest[p.repo] = max(e.fullest[p.repo], r.storedPackets())
	for id, g := range e.managed.groups {
		c := e.consumers[id]
		started := g.sought || c.StartMs <= e.timeMs && (c.Start != repository.StartLatest || g.since < e.index)
		e.lane(id, p.repo).ended[res.Seq] = !started || !g.takes(p)
	}
	// The packet and a deletion in the same entry are concurrent, so the packet may count as the earlier.
	f.taken = slices.ContainsFunc(e.droppedNow, func(g *consumerModel) bool { return g.takes(p) })
	f.orphaned = f.taken
	for _, g := range e.groupsIn(ns) {
		e.compareArrival(g, p, res.Seq)
	}
}
