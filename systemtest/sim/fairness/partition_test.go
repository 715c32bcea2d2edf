package fairness

import (
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/systemtest/sim/shell"
)

// partitionLog is a partition. All its replicas share one Machine, and it has one entry in flight.
type partitionLog struct {
	c       *cluster
	id      repository.PartitionID
	store   store
	machine *repository.Machine
	effects repository.Effects
	entries map[uint64][]byte // those with packets

	term     uint64
	leader   *leader // nil during an election
	queued   []command
	packets  []*packet
	inFlight bool
	leases   []laneKey
}

// command is proposed by the leader of a term, or by a client, which retries until it is applied. Then the term is 0.
type command struct {
	term uint64
	add  func(*repository.EntryBuilder)
	done func(*repository.Results) // the argument is nil if the command was lost
}

func newPartitionLog(c *cluster, id repository.PartitionID) *partitionLog {
	p := &partitionLog{c: c, id: id, store: store{values: map[string][]byte{}}, entries: map[uint64][]byte{}}
	var err error
	p.machine, err = repository.New(id, &p.store, repository.Options{FilterBytes: 1 << 16})
	must(err)
	p.apply([]command{{add: func(b *repository.EntryBuilder) {
		cfg := repository.DefaultConfig()
		cfg.FeatureLevel = feature.Newest
		b.AddConfigure(&cfg)
		for i := range c.w.groups {
			b.AddSetGroup(&c.w.groups[i])
			b.AddBackfill(c.w.groups[i].ID, 1)
		}
	}}}, nil)
	p.elect(p.preferredNode(), 0)
	return p
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func (p *partitionLog) preferredNode() *node { return p.c.nodes[int(p.id)%len(p.c.nodes)] }

// elect ends the term. An entry in flight is still applied, without the old leader's knowledge.
func (p *partitionLog) elect(n *node, takes time.Duration) {
	if p.leader != nil {
		p.leader.End()
	}
	p.term, p.leader = p.term+1, nil
	term := p.term
	p.c.after(takes+2*commitTime, func() {
		if p.term == term {
			p.leader = &leader{partitionLog: p, node: n, term: term}
			p.leader.Leader = n.Lead(p.id, term, p.leader)
			p.propose()
		}
	})
}

func (p *partitionLog) submit(x command) {
	p.queued = append(p.queued, x)
	p.c.after(0, p.propose)
}

func (p *partitionLog) publish(x *packet) {
	if p.packets = append(p.packets, x); len(p.packets) == 1 {
		p.c.after(0, p.propose)
	}
}

func (p *partitionLog) operate(tenant string, action repository.TenantAction) {
	for _, g := range p.c.w.groups {
		x := &repository.TenantChange{Group: g.ID, Tenant: tenant, Action: action}
		p.submit(command{add: func(b *repository.EntryBuilder) { b.AddTenantChange(x) }, done: func(*repository.Results) { p.leader.RecheckTenants(g.ID) }})
	}
}

func (p *partitionLog) propose() {
	var commands, lost []command
	if p.leader == nil || p.inFlight || len(p.queued)+len(p.packets) == 0 {
		return
	}
	for _, x := range p.queued {
		if x.term == 0 || x.term == p.term {
			commands = append(commands, x)
		} else {
			lost = append(lost, x)
		}
	}
	packets, leader := p.packets, p.leader
	p.queued, p.packets, p.inFlight = nil, nil, true
	for _, x := range lost {
		x.done(nil)
	}
	p.c.after(commitTime+p.c.upTo(commitTime), func() {
		res := p.apply(commands, packets)
		each := *res // a command takes its results from the front
		for _, x := range commands {
			x.done(&each)
		}
		if p.inFlight = false; p.leader == leader {
			leader.Applied(res)
		}
		p.propose()
	})
}

func (p *partitionLog) apply(commands []command, packets []*packet) *repository.Results {
	const costField = 16
	var b repository.EntryBuilder
	b.Reset(nil)
	for _, x := range commands {
		x.add(&b)
	}
	for _, x := range packets {
		b.BeginPublish()
		b.BeginRepo([]byte(x.repo))
		b.AddPacket(&repository.PublishPacket{Priority: x.priority, Raw: protowire.AppendVarint(protowire.AppendTag(nil, costField, protowire.VarintType), x.cost)})
		b.EndRepo()
		b.EndPublish()
		for g := range p.c.w.groups {
			p.c.lanes[laneKey{g, x.repo}] = append(p.c.lanes[laneKey{g, x.repo}], x)
		}
	}
	data, index := b.Bytes(), p.machine.Applied()+1
	envelope.Envelope{Version: envelope.Version1, Term: 1, TimeMs: startMs + p.c.now.Milliseconds()}.Put(data)
	if len(packets) > 0 {
		p.entries[index] = slices.Clone(data)
	}
	p.effects.Reset()
	must(p.machine.Apply(index, 1, data, &p.effects))
	p.effects.Each(p.store.write)
	return &p.effects.Results
}

func (p *partitionLog) isLeased(key laneKey) bool {
	return slices.Contains(p.leases, key)
}

// leader is the shell.Partition of one term.
type leader struct {
	*partitionLog
	*shell.Leader
	node *node
	term uint64
}

func (l *leader) View(f func(*repository.View) error) error { return f(&l.machine.View) }

func (l *leader) Cost(ref repository.Ref) uint32 {
	return wire.CostOf(l.entries[ref.Index][ref.Offset:][:ref.Length])
}

func (l *leader) Surveyed() bool { return true }

func (l *leader) command(add func(*repository.EntryBuilder), done func(applied bool)) {
	l.submit(command{l.term, add, func(res *repository.Results) { done(res != nil && l.leader == l) }})
}

func (l *leader) Lend(list []repository.Lend, done func(bool)) {
	l.command(func(b *repository.EntryBuilder) {
		for i := range list {
			b.AddLend(&list[i])
		}
	}, done)
}

func (l *leader) Borrow(x *repository.Borrow, done func(bool)) {
	l.command(func(b *repository.EntryBuilder) { b.AddBorrow(x) }, done)
}

func (l *leader) ChangeTenant(x *repository.TenantChange, done func(bool)) {
	l.command(func(b *repository.EntryBuilder) { b.AddTenantChange(x) }, done)
}
