package sim

import (
	"hash/crc32"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/repository"
)

// partitionLeader is the state of a partition's leader during one term.
type partitionLeader struct {
	g              *raftGroup
	term           uint64
	repos          map[string]*repoActor
	batcher        intake.Batcher[queuedPacket]
	inFlight       []*proposedEntry
	settles        []settleCommand
	grants         []grantCommand
	commands       []leaderCommand
	filterCommands []leaderCommand          // each of these commands is proposed in a separate entry
	groups         []repository.GroupConfig // the groups that commands will create
	configured     bool
	maintaining    bool       // a maintenance command is pending
	sealing        bool       // a seal is pending
	raising        bool       // a command to raise the level is pending
	sendRound      *sendRound // or nil
	core           *scheduler // nil if the leader is careless
	leaseTable
	managedLeader
}

// repoActor stands in for a repository's actor.
type repoActor struct {
	g      *raftGroup
	repo   string
	filter *intake.Filter[packetWaiter]
	flow   intake.Flow[queuedPacket]
}

// packetWaiter is a packet with the callback for its reply.
type packetWaiter struct {
	p       *sentPacket
	onReply func(publishReply)
}

type queuedPacket struct {
	packetWaiter
	actor  *repoActor
	flight *intake.Flight[packetWaiter]
}

// leaderCommand is any command other than a publish, a grant or a settlement.
type leaderCommand struct {
	dead      *deadLetterCommand  // or nil
	dropGroup repository.GroupID  // or 0
	check     func(e *entryCheck) // the oracle's step in a managed run, or nil
	publishes int                 // how many packets it publishes, outside the batcher
	add       func(b *repository.EntryBuilder)
	done      func(res *repository.Results, ok bool)
}

// proposedEntry records the contents of an entry, from its proposal to its result.
type proposedEntry struct {
	leader   *partitionLeader
	term     uint64
	packets  []queuedPacket
	settles  []settleCommand
	grants   []grantCommand
	commands []leaderCommand
	groups   []repository.GroupConfig
}

func newLeader(g *raftGroup, term uint64) *partitionLeader {
	d := &partitionLeader{g: g, term: term, repos: map[string]*repoActor{}}
	d.schedulers = map[uint32]*maintenance.Scheduler{}
	d.reported = map[heirReport]bool{}
	// An earlier leader's clock may have been ahead, and log time must not decrease.
	g.proc.clock.Raise(g.part.machine.LogTime() * int64(time.Millisecond))
	if d.loadLeases(); g.w.settings.Scheduled > 0 {
		d.startScheduler()
	}
	return d
}

func (d *partitionLeader) actorFor(repo string) *repoActor {
	r := d.repos[repo]
	if r == nil {
		r = &repoActor{g: d.g, repo: repo, filter: intake.NewFilter[packetWaiter](d.g.w.settings.Window, false)}
		d.repos[repo] = r
	}
	return r
}

// Position implements intake.State.
func (r *repoActor) Position(producer []byte) (epoch, last uint64, known bool, err error) {
	return r.g.part.machine.Position([]byte(r.repo), producer)
}

// Receipt implements intake.State.
func (r *repoActor) Receipt(producer []byte, epoch, sequence uint64) (repository.Seq, repository.Code, error) {
	return r.g.part.machine.Receipt([]byte(r.repo), producer, epoch, sequence)
}

// FindID implements intake.State.
func (r *repoActor) FindID(id []byte) (repository.Seq, repository.Fingerprint, bool, error) {
	return r.g.part.machine.FindID([]byte(r.repo), id, 0)
}

// offer passes a frame of one repository's packets through the filter.
func (d *partitionLeader) offer(packets []*sentPacket, take func(publishReply)) {
	r := d.actorFor(packets[0].repo)
	for _, p := range packets {
		view := intake.Packet{ID: p.id, Fingerprint: repository.Fingerprint{Content: p.crc}}
		if p.position > 0 {
			view.Producer, view.Epoch, view.Sequence = []byte(p.producer), p.epoch, p.position
			view.AssumeNext = len(packets) == 1 // as the hint is set with very many repositories
		}
		v, err := r.filter.Offer(&view, r)
		d.g.w.must(err)
		d.g.w.trace("node %d judges %s: %d %+v", d.g.proc.id, p, v.Action, v.Result)
		w := packetWaiter{p, take}
		switch v.Action {
		case intake.Propose:
			d.batcher.Push(&r.flow, queuedPacket{w, r, v.Flight}, len(p.content))
		case intake.Attach:
			r.filter.Attach(v.Flight, view.Fingerprint, w)
		case intake.Reply:
			take(publishReply{p: p, result: v.Result})
		case intake.Busy:
			take(publishReply{p: p, failure: leaderBusy})
		}
	}
}

// canPropose reports whether there is something to propose and room for another entry in flight.
func (d *partitionLeader) canPropose() bool {
	return len(d.inFlight) <= d.g.w.settings.Pipelined && (!d.configured || d.batcher.Packets()+len(d.settles)+len(d.grants)+len(d.commands)+len(d.filterCommands) > 0)
}

// proposeNext builds an entry from the queued packets and commands, and proposes it. It does
// nothing if too many entries are in flight.
func (d *partitionLeader) proposeNext() bool {
	if !d.canPropose() {
		return false
	}
	e := &proposedEntry{leader: d, term: d.term}
	if len(d.filterCommands) > 0 && d.configured {
		return d.proposeFilterCommand(e)
	}
	var b repository.EntryBuilder
	b.Reset(nil)
	if !d.configured {
		d.configured = true
		c := d.g.w.partitionConfig()
		b.AddConfigure(&c)
	}
	e.settles, e.grants, e.groups = d.settles, d.grants, d.groups
	d.settles, d.grants, d.groups = nil, nil, nil
	e.commands, d.commands = d.commands, nil
	for i := range e.settles {
		d.g.w.addPlan(&e.settles[i].cmd)
		b.AddSettle(&e.settles[i].cmd)
	}
	for i := range e.grants {
		b.AddGrant(&e.grants[i].cmd)
	}
	for _, o := range e.commands {
		o.add(&b)
	}
	b.BeginPublish()
	d.batcher.Fill(1<<16, d.g.w.settings.Entry, func(_ *intake.Flow[queuedPacket], items []intake.FlowItem[queuedPacket]) {
		b.BeginRepo([]byte(items[0].Value.actor.repo))
		for _, it := range items {
			it.Value.p.add(&b)
			e.packets = append(e.packets, it.Value)
		}
		b.EndRepo()
	})
	b.EndPublish()
	d.propose(e, &b)
	return true
}

// proposeFilterCommand proposes a filter command alone, so that other commands in the same entry
// cannot change which dead letters it finds.
func (d *partitionLeader) proposeFilterCommand(e *proposedEntry) bool {
	var b repository.EntryBuilder
	b.Reset(nil)
	e.commands, d.filterCommands = []leaderCommand{d.filterCommands[0]}, append([]leaderCommand(nil), d.filterCommands[1:]...)
	e.commands[0].add(&b)
	d.propose(e, &b)
	return true
}

func (d *partitionLeader) propose(e *proposedEntry, b *repository.EntryBuilder) {
	x := &proposalWaiter{key: proposalKey{term: d.term}, unknown: e.unknown, decided: func(index, term uint64, res any) {
		e.decided(index, term, res.(*repository.Results))
	}}
	if err := d.g.propose(x, b.Bytes(), e); err != nil {
		e.fail(intake.NotProposed)
	} else {
		d.inFlight = append(d.inFlight, e)
	}
	d.g.drain()
}

// maintain queues the maintenance commands that are due, such as expiry and the retention sweep.
func (d *partitionLeader) maintain(limit uint32) bool {
	d.followLevel()
	d.dropDeletedGroups()
	if d.g.w.catalog != nil {
		return d.maintainManaged(limit)
	}
	if d.maintaining {
		return false
	}
	due, err := d.g.part.machine.MaintenanceDue(d.g.w.logNow(d.g))
	d.g.w.must(err)
	if !due.Any() {
		return false
	}
	d.maintaining = true
	d.commands = append(d.commands, leaderCommand{
		add: func(b *repository.EntryBuilder) {
			if due.Park {
				b.AddPark(limit)
			}
			if due.Remove {
				b.AddRemove(limit)
			}
			if due.Expire {
				b.AddExpire(limit)
			}
			if due.Sweep {
				b.AddSweep(limit)
			}
			if due.Housekeep {
				b.AddHousekeep(limit)
			}
		},
		done: func(res *repository.Results, _ bool) {
			d.maintaining = false
			if res != nil && res.WorkDone > 0 {
				d.g.w.progress++
			}
		},
	})
	return true
}

// stop ends the leadership and refuses all queued work. The entry in flight answers its own packets
// and commands.
func (d *partitionLeader) stop() {
	if d.core != nil {
		d.core.leader.End()
	}
	d.batcher.DrainAll(func(items []intake.FlowItem[queuedPacket]) {
		for _, it := range items {
			it.Value.onReply(publishReply{p: it.Value.p, failure: notLeader})
		}
	})
	for _, name := range d.g.w.repos(int(d.g.id)) {
		if r := d.repos[name]; r != nil {
			r.filter.Abandon(func(w packetWaiter) { w.onReply(publishReply{p: w.p, failure: outcomeUnknown}) })
		}
	}
	d.eachLease((*openLease).suspend)
	(&proposedEntry{leader: d, settles: d.settles, grants: d.grants, commands: append(d.commands, d.filterCommands...)}).refuse()
	d.settles, d.grants, d.commands, d.groups, d.filterCommands = nil, nil, nil, nil, nil
}

// refuse answers the entry's commands with an unknown outcome.
func (e *proposedEntry) refuse() {
	for _, s := range e.settles {
		s.done(nil)
	}
	for _, g := range e.grants {
		g.done(nil)
	}
	for _, o := range e.commands {
		o.done(nil, false)
	}
}

// leadershipEnded reports whether the leadership that proposed the entry has ended.
func (e *proposedEntry) leadershipEnded() bool { return e.leader.g.leader != e.leader }

func (e *proposedEntry) unknown() { e.fail(intake.Unknown) }

// fail answers everything in an entry that was not proposed or whose outcome is unknown.
func (e *proposedEntry) fail(f intake.Failure) {
	code := outcomeUnknown
	if f == intake.NotProposed {
		code = notLeader
	}
	for i := range e.packets {
		q := &e.packets[i]
		q.onReply(publishReply{p: q.p, failure: code})
		e.resolve(q, intake.Outcome{Failure: f})
	}
	e.refuse()
	e.end()
}

func (e *proposedEntry) end() {
	e.leader.inFlight = slices.DeleteFunc(e.leader.inFlight, func(x *proposedEntry) bool { return x == e })
}

// decided answers everything in the entry with the results of Apply.
func (e *proposedEntry) decided(index, term uint64, res *repository.Results) {
	if res.Void {
		e.fail(intake.NotProposed)
		return
	}
	w := e.leader.g.w
	w.oracle.checkDurable(e.leader.g, index, term)
	for i := range e.packets {
		q := &e.packets[i]
		r := res.Publish[i]
		q.onReply(publishReply{p: q.p, result: r})
		e.resolve(q, intake.Outcome{Result: r})
	}
	for i := range e.settles {
		s := &e.settles[i]
		if !e.leadershipEnded() {
			e.leader.onSettled(&s.cmd, &res.Settles[i])
		}
		s.done(&res.Settles[i])
	}
	for i := range e.grants {
		e.grants[i].done(&res.Grants[i])
	}
	if !e.leadershipEnded() {
		e.leader.endRevoked(res.Revoked)
		e.leader.spreadHolds(res.Held)
	}
	for _, o := range e.commands {
		o.done(res, true)
	}
	if !e.leadershipEnded() && e.leader.core != nil {
		e.leader.core.leader.Applied(res)
	}
	e.end()
}

func (e *proposedEntry) resolve(q *queuedPacket, o intake.Outcome) {
	if q.flight == nil || e.leadershipEnded() {
		return
	}
	q.flight.Outcome = o
	q.actor.filter.Resolve(q.flight, func(w packetWaiter, o intake.Outcome) {
		switch o.Failure {
		case intake.Decided:
			w.onReply(publishReply{p: w.p, result: o.Result})
		case intake.NotProposed:
			w.onReply(publishReply{p: w.p, failure: notLeader})
		default:
			w.onReply(publishReply{p: w.p, failure: outcomeUnknown})
		}
	})
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (p *sentPacket) add(b *repository.EntryBuilder) { b.AddPacket(new(p.command())) }

func (p *sentPacket) command() repository.PublishPacket {
	item := repository.PublishPacket{
		Raw: p.content, RawCRC: p.crc, ContentCRC: p.crc, Priority: p.priority, ID: p.id, TTLMs: p.ttl, DeliverAfterMs: p.delay,
	}
	if p.position > 0 {
		item.Producer, item.Epoch, item.Sequence = []byte(p.producer), p.epoch, p.position
	}
	return item
}
