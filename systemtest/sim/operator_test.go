package sim

import (
	"math/rand/v2"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// maxNamespaces limits the namespaces of a run, including deleted ones.
const maxNamespaces = 5

// manage takes one action of an operator, chosen by n.
func (d *partitionLeader) manage(n uint64) bool {
	c, r := d.g.w.catalog, newRand(n)
	defer d.syncCatalog()
	switch k := r.IntN(100); {
	case k < 2 && len(c.namespaces) < maxNamespaces:
		c.recreateNamespace(r)
	case k < 4:
		return d.deleteGroup(r.Uint64())
	case k < 9:
		c.changeLimits(oneOf(r, namespace.Default, c.second()), r)
	case k < 16:
		c.pauseOrResume(r)
	case k < 25:
		c.changeSchedules(d.g.id, d.g.w.logNow(d.g), r)
	case !d.isConfigured() || len(d.g.w.liveRepos(int(d.g.id))) == 0:
		return false
	case r.IntN(5) == 0:
		return d.expedite(r)
	case k < 27:
		return d.makeDormant(r)
	case k < 47:
		return d.requestMark(repository.MarkSeek, r)
	case k < 57:
		return d.requestMark(repository.MarkPurge, r)
	case k < 88:
		return d.withdraw(k >= 76, r)
	default:
		p, _ := d.choosePacket(r)
		return p != nil && d.resend(p)
	}
	return true
}

// pauseOrResume resumes a paused group, or else pauses a random one.
func (c *catalog) pauseOrResume(r *rand.Rand) {
	s := oneOf(r, c.groups...)
	for _, other := range c.groups {
		if other.paused {
			s = other
		}
	}
	s.paused, s.version = !s.paused, s.version+1
	if !s.paused && c.w.settings.Costly > 0 {
		s.resumes++
	}
}

// chooseGroup returns a random group of the partition, or 0.
func (d *partitionLeader) chooseGroup(r *rand.Rand) repository.GroupID {
	list := otherGroups(d.g.part.machine)
	if len(list) == 0 {
		return 0
	}
	return oneOf(r, list...).ID
}

// makeDormant makes a group dormant, as maintenance does in a namespace with many groups.
func (d *partitionLeader) makeDormant(r *rand.Rand) bool {
	id := d.chooseGroup(r)
	d.submit(func(b *repository.EntryBuilder) { b.AddDormant(id) }, nil, nil)
	return true
}

// requestMark starts a seek, or counts for a purge. A leader proposes the mark later: see sendMarks.
func (d *partitionLeader) requestMark(kind repository.MarkKind, r *rand.Rand) bool {
	w, id := d.g.w, d.chooseGroup(r)
	count, ok := d.g.part.machine.GroupProgress(id)
	if !ok {
		return false
	}
	x := repository.Mark{Group: id, Request: r.Uint64() | 1, Kind: kind, AtMs: count.AtMs, Index: count.Index}
	if kind == repository.MarkSeek {
		x.Index, x.AtMs = 0, oneOf(r, 0, w.logNow(d.g)+1000, count.AtMs, count.AtMs-r.Int64N(2000), count.AtMs-r.Int64N(10_000))
		if p, seq := d.choosePacket(r); p != nil && r.IntN(2) == 0 { // exactly at a packet's time, or just after it
			x.AtMs = w.oracle.groups[d.g.id].repos[p.repo].atMs[seq] + r.Int64N(2)
		}
	}
	w.trace("operator asks for %+v", x)
	w.catalog.marks = append(w.catalog.marks, &markRequest{partition: d.g.id, mark: x, lostReplies: r.IntN(5) / 3})
	return true
}

// choosePacket returns an accepted packet of a live namespace, or nil. It prefers leased packets and
// stored ones.
func (d *partitionLeader) choosePacket(r *rand.Rand) (*sentPacket, repository.Seq) {
	w, t := d.g.w, d.g.w.oracle.groups[d.g.id]
	repo := oneOf(r, w.liveRepos(int(d.g.id))...)
	var seqs []repository.Seq
	switch k := r.IntN(6); {
	case k < 2:
		d.eachLease(func(l *openLease) {
			if items := t.lane(l.key.group, l.key.repo).items; len(items) > 0 && (seqs == nil || r.IntN(2) == 0) {
				repo, seqs = l.key.repo, items
			}
		})
	case k < 5:
		for _, x := range d.storedPackets(repo) {
			seqs = append(seqs, x.Seq)
		}
	}
	model := t.repos[repo]
	if model.head == 0 {
		return nil, 0
	}
	if len(seqs) == 0 {
		seqs = []repository.Seq{model.head, model.floor + 1 + repository.Seq(r.IntN(int(model.head-model.floor)))}
	}
	seq := model.origin(oneOf(r, seqs...))
	return model.bySeq[seq], seq
}

func (d *partitionLeader) storedPackets(repo string) []repository.RetainedPacket {
	list, err := d.g.part.machine.Packets([]byte(repo), 0, allPackets, nil)
	d.g.w.must(err)
	return list
}

// withdraw cancels or erases a packet. Sometimes its sender then resends it.
func (d *partitionLeader) withdraw(erase bool, r *rand.Rand) bool {
	p, seq := d.choosePacket(r)
	if p == nil {
		return false
	}
	x := &repository.Withdraw{Repo: []byte(p.repo), Seq: seq, ID: p.id, ContentCRC: p.crc, Kind: []byte(p.kind), Tag: r.Uint64()}
	for _, stored := range d.storedPackets(p.repo) {
		if stored.Seq == seq && r.IntN(2) == 0 {
			x.Ref = stored.Ref
		}
	}
	add := func(b *repository.EntryBuilder) { b.AddCancel(x) }
	if erase {
		add = func(b *repository.EntryBuilder) { b.AddErase(x) }
	}
	if d.isCostly() && !erase && r.IntN(3) > 0 {
		t := d.g.w.oracle.groups[d.g.id]
		x.Group = d.chooseGroup(r)
		for _, g := range t.groupsIn(namespace.Of(p.repo)) {
			if !t.lane(g.id, p.repo).ended[seq] && r.IntN(3) > 0 { // prefer a group in which the packet is still waiting
				x.Group = g.id
			}
		}
	}
	if x.Group != 0 { // use a separate entry, because the order of a cancel and a walk within one entry is unknown
		d.filterCommands = append(d.filterCommands, leaderCommand{add: add, check: func(e *entryCheck) { e.cancelInGroup(x) }, done: func(*repository.Results, bool) {}})
		return true
	}
	resend := r.IntN(2) == 0
	d.submit(add, func(e *entryCheck) { e.withdraw(x, erase) }, func(res *repository.Results) {
		if res != nil && resend && d.g.leader == d {
			d.resend(p)
		}
	})
	return true
}

// resend sends a packet again with only its id, as a sender does that has restarted.
func (d *partitionLeader) resend(p *sentPacket) bool {
	if len(p.id) == 0 {
		return false
	}
	again := *p
	again.position, again.acked = 0, 0
	d.offer([]*sentPacket{&again}, func(x publishReply) {
		if x.failure == noFailure && (x.result.Code == repository.OK || x.result.Code == repository.Duplicate) {
			d.g.w.oracle.checkReceipt(x.p, &x.result)
		}
	})
	return true
}
