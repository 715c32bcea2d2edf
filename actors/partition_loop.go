package actors

import (
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// partitionLoop belongs to the partition's goroutine.
type partitionLoop struct {
	entries         [2]entry
	inFlight        *entry // proposed, not finished
	finished        *entry // finished, its packets are not answered
	ledTerm         uint64 // the term that the listener knows of, or 0
	builder         repository.EntryBuilder
	results         resultGatherer
	arrivals        []Arrival
	lingerUntil     time.Duration // few packets wait until then, or 0
	lastBeat        int64         // in which the last entry was proposed
	awakeGroups     int           // groups, see entryPackets
	backlogMessages map[string]cachedMessage
}

func (l *partitionLoop) init(p *Partition) {
	for i := range l.entries {
		e := &l.entries[i]
		e.partition = p
		e.onDone = e.proposalDone // once, so that a proposal does not allocate it
	}
}

// run is the partition's loop: one entry in flight; what gathers meanwhile is the
// next one. No timer decides the size of an entry, the queue does.
func (p *Partition) run() {
	defer p.relay.loops.Done()
	for {
		select {
		case <-p.wake:
		case e := <-p.finished:
			p.finishEntry(e)
		case <-p.quit:
			p.quitLoop()
			return
		}
		p.applyLeadershipChanges()
		p.propose()
		p.answerFinishedEntry()
		p.signalDrained()
	}
}

// propose fills an entry and proposes it, if none is in flight.
func (p *Partition) propose() {
	l := &p.loop
	if l.inFlight != nil {
		return
	}
	e := &l.entries[0]
	if e == l.finished {
		e = &l.entries[1]
	}
	if !p.fillEntry(e) {
		return
	}
	p.offerEarlyGrants(e)
	e.build(&l.builder, p.relay)
	p.relay.metrics.batchPackets.Observe(float64(len(e.packets)))
	l.inFlight = e
	l.lastBeat = p.currentBeat().recordEntry(p.relay.now(), len(e.packets))
	p.relay.proposer.Propose(p.group, e.term, *e.data, e.onDone)
}

// fillEntry takes what waits, as far as an entry has room. It answers false if there is
// nothing to propose, or it pays to wait.
func (p *Partition) fillEntry(e *entry) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lingering = false
	e.term = p.term.Load()
	pending := p.pendingLocked()
	if e.term == 0 || pending == 0 {
		p.waitingBytes.Store(0)
		p.loop.lingerUntil = 0
		p.idle = true
		return false
	}
	urgent := pending > p.batcher.Packets() || p.draining
	if p.lingers(urgent, pending) {
		return false
	}
	limit := p.maxEntryBytes()
	room := max(limit-p.takeCommands(e, p.relay.cfg.EntryBytes/2), limit/2) // neither starves the other
	e.bytes, _ = p.batcher.Fill(room, p.maxEntryPackets(), func(_ *intake.Flow[queuedPacket], items []intake.Item[queuedPacket]) {
		g := repoSpan{repo: items[0].Value.repo, from: len(e.queued)}
		for i := range items {
			e.queued = append(e.queued, items[i].Value)
			g.bytes += items[i].Size
		}
		g.to = len(e.queued)
		e.repos = append(e.repos, g)
	})
	return true
}

// lingers says whether the next entry waits for the node's beat. What it is to have came
// while the last one was under way, or since, and is not yet much. Where nobody else has
// the entries, their round is short, and settlements and grants wait, too.
func (p *Partition) lingers(urgent bool, pending int) bool {
	l := &p.loop
	if p.commandsLinger = p.relay.hasNoFollowers(p.group); p.commandsLinger {
		urgent = p.draining || p.commands.len() > 0
	}
	if urgent || pending >= noLingerPackets {
		l.lingerUntil = 0
		return false
	}
	now := p.relay.now()
	if l.lingerUntil == 0 {
		l.lingerUntil = p.currentBeat().nextProposal(now, l.lastBeat)
	}
	if now >= l.lingerUntil {
		l.lingerUntil = 0
		return false
	}
	p.lingering = true
	p.relay.beatTimer.wakeAt(p, l.lingerUntil)
	return true
}

// currentBeat is the one that the partition keeps to.
func (p *Partition) currentBeat() *beatClock {
	switch r := p.relay; {
	case r.hasNoFollowers(p.group):
		return &r.noFollowerBeat
	case int(r.ledPartitions.Load()) == len(r.partitions):
		return &r.soleLeaderBeat
	default:
		return &r.sharedBeat
	}
}

// commandSize is about what a command takes beside its texts.
const commandSize = 64

// takeCommands moves the commands that fit into the entry, settlements before
// grants before the others: what is settled in an entry can be granted in it. It
// answers how many bytes they take.
func (p *Partition) takeCommands(e *entry, limit int) (used int) {
	for p.settles.len() > 0 && used < limit {
		s := p.settles.pop()
		used += commandSize + len(s.settle.Repo) + len(s.settle.Error)
		for i := range s.settle.Results {
			used += len(s.settle.Results[i].Result)
		}
		e.settles = append(e.settles, s)
	}
	for p.settles.len() == 0 && p.grants.len() > 0 && used < limit {
		g := p.grants.pop()
		used += commandSize + len(g.grant.Repo) + len(g.grant.Session) + g.grant.Worker.Size()
		e.grants = append(e.grants, g)
	}
	for p.settles.len() == 0 && p.grants.len() == 0 && p.commands.len() > 0 && used < limit {
		e.commands = append(e.commands, p.commands.pop())
		used += commandSize
	}
	return used
}

// maxEarlyGrantRepos is how many repositories an entry has at most whose packets are granted in it. Where there are more,
// workers hardly wait for packets.
const maxEarlyGrantRepos = 16

// offerEarlyGrants tells the listener what an entry brings, which may have it granted at once.
func (p *Partition) offerEarlyGrants(e *entry) {
	e.firstEarlyGrant = len(e.grants)
	l := p.relay.listener()
	if l == nil || len(e.repos) == 0 || len(e.repos) > maxEarlyGrantRepos || p.loop.ledTerm != e.term {
		return
	}
	arrivals := p.loop.arrivals[:0]
	for i := range e.repos {
		g := &e.repos[i]
		arrivals = append(arrivals, Arrival{g.repo.name, g.to - g.from})
	}
	l.Expect(p, e.term, arrivals, func(g *repository.Grant, done func(*repository.GrantResult, error)) {
		e.grants = append(e.grants, pendingGrant{g, done})
	})
	clear(arrivals)
	p.loop.arrivals = arrivals
}

// finishEntry answers the commands of an entry. That comes before the next entry is
// filled, so that a grant which follows from a settlement does not wait for
// another round; the packets' answers come after.
func (p *Partition) finishEntry(e *entry) {
	p.loop.inFlight, p.loop.finished = nil, e
	p.loop.lingerUntil = 0
	e.applied, _ = e.result.(*applied.Result)
	e.result = nil
	if e.err == nil {
		p.relay.entryBuffers.Put(e.data)
	}
	e.data = nil
	var err error
	switch {
	case e.err != nil:
		err = p.relay.proposerRefusal(e.err)
	case e.applied == nil:
		err = refuse.StateUnreadable
	case e.applied.Effects.Results.Void:
		err = refuse.NotLeader
	}
	e.answerCommands(err)
	if e.applied == nil {
		return
	}
	res := &e.applied.Effects.Results
	p.countResults(res)
	p.loop.awakeGroups = res.Awake
	if len(res.Lanes) > 0 && p.loop.ledTerm == e.term {
		if l := p.relay.listener(); l != nil {
			l.Lanes(p, res.Lanes)
		}
	}
}

// countResults adds up what an entry ended.
func (p *Partition) countResults(res *repository.Results) {
	m := p.relay.metrics
	m.deduplicated.Add(float64(res.Deduped))
	for _, x := range res.Ended {
		m.deadLetters.WithLabelValues(p.groupName(x.Group), x.Reason.String()).Add(float64(x.Count))
	}
}

func (p *Partition) groupName(id repository.GroupID) (name string) {
	_ = p.View(func(m *repository.Machine) error { // the callback has no error
		for _, g := range m.Groups() {
			if g.ID == id {
				name = g.Name
			}
		}
		return nil
	})
	return name
}
