package actors

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/messages/envelope"
	"github.com/waystation/waystation/messages/wire"
)

// entry is one entry on its way: what it carries, and who waits for it. A
// partition has two: one is in flight while the other one's packets are answered.
type entry struct {
	partition       *Partition
	term            uint64
	settles         []pendingSettle
	grants          []pendingGrant
	firstEarlyGrant int // grants from there on are of packets that the entry itself brings
	commands        []pendingCommand
	repos           []repoSpan
	packets         []proposedPacket
	queued          []queuedPacket // while the entry is built
	ids             []byte         // of all sent packets
	data            *[]byte        // as it was proposed
	bytes           int            // of its packets, as they were charged

	result  any
	err     error
	applied *applied.Result
	onDone  func(any, error)
}

// repoSpan is the packets of one repository: sent[from:to].
type repoSpan struct {
	repo     *activeRepo
	from, to int
	bytes    int // charged
}

// proposedPacket is what is needed to answer a packet once its frame is gone.
type proposedPacket struct {
	sink           Sink
	index          uint64
	flight         *packetFlight
	arrived        time.Duration
	idStart, idEnd uint32 // in ids
}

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

// proposalDone is called once for each proposal, from the engine.
func (e *entry) proposalDone(result any, err error) {
	e.result, e.err = result, err
	e.partition.finished <- e // has room: one entry is in flight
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

func (e *entry) answerCommands(err error) {
	res := &repository.Results{}
	if e.applied != nil {
		res = &e.applied.Effects.Results
	}
	for i := range e.settles {
		var out repository.SettleOutcome
		if err == nil {
			out = res.Settles[i]
		}
		e.settles[i].done(out, err)
	}
	for i := range e.grants {
		if err != nil {
			e.grants[i].done(nil, err)
			continue
		}
		e.grants[i].done(&res.Grants[i], nil)
	}
	for i := range e.commands {
		if err != nil {
			e.commands[i].done(nil, err)
			continue
		}
		e.commands[i].done(res, nil)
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

// build makes the entry's bytes, and gives the packets' frames and budget back:
// from here on their bytes are the entry's.
func (e *entry) build(b *repository.EntryBuilder, relay *Relay) {
	if e.data, _ = relay.entryBuffers.Get().(*[]byte); e.data == nil {
		e.data = new([]byte)
	}
	b.Reset(slices.Grow((*e.data)[:0], e.estimatedSize()))
	for i := range e.settles {
		b.AddSettle(e.settles[i].settle)
	}
	for i := range e.grants[:e.firstEarlyGrant] {
		b.AddGrant(e.grants[i].grant)
	}
	for i := range e.commands {
		e.commands[i].add(b)
	}
	if len(e.repos) > 0 {
		b.BeginPublish()
		for i := range e.repos {
			e.addRepo(b, &e.repos[i])
		}
		b.EndPublish()
		relay.intake.releaseRepos(e.repos)
		e.releaseFrames()
	}
	for i := e.firstEarlyGrant; i < len(e.grants); i++ {
		b.AddGrant(e.grants[i].grant)
	}
	*e.data = b.Bytes()
}

func (e *entry) estimatedSize() int {
	n := envelope.Size + commandSize + e.bytes + (len(e.settles)+len(e.grants)+len(e.commands))*2*commandSize
	for i := range e.repos {
		n += len(e.repos[i].repo.name)
	}
	for i := range e.grants {
		n += e.grants[i].grant.Worker.Size()
	}
	for i := range e.settles {
		for j := range e.settles[i].settle.Results {
			n += len(e.settles[i].settle.Results[j].Result)
		}
	}
	return n
}

func (e *entry) addRepo(b *repository.EntryBuilder, g *repoSpan) {
	b.BeginRepo(g.repo.name)
	existing := e.partition.mustExist(g.repo.name)
	for i := g.from; i < g.to; i++ {
		e.prefetchPackets(i)
		q := &e.queued[i]
		p := q.in.packet(q.at)
		addPacket(b, p, existing)
		from := len(e.ids)
		e.ids = append(e.ids, p.ID...)
		e.packets = append(e.packets, proposedPacket{
			sink: q.in.sink, index: q.in.frame.index(q.at), flight: q.flight, arrived: q.in.arrived,
			idStart: uint32(from), idEnd: uint32(len(e.ids)),
		})
	}
	b.EndRepo()
}

// prefetchPackets has the packets behind the queued one at i fetched from memory: first what is known of them, then
// their bytes.
func (e *entry) prefetchPackets(i int) {
	if next := i + 6; next < len(e.queued) {
		prefetch.Object(e.queued[next].in.packet(e.queued[next].at))
	}
	if next := i + 2; next < len(e.queued) {
		prefetch.Slice(e.queued[next].in.packet(e.queued[next].at).Raw)
	}
}

// crcField is the key of CodePacket.content_crc32c, fixed32.
const crcField = 13<<3 | 5

// addPacket copies a packet into the entry: as it came, and with its content's
// checksum behind it if the sender gave none, so that a worker can check it.
func addPacket(b *repository.EntryBuilder, p *wire.Packet, existing bool) {
	item := repository.PublishItem{
		Raw: p.Raw, ContentCRC: p.CRC, Rank: repository.RankOf(p.Priority), ID: p.ID,
		TTLMs: uint64(p.TTLMs), DeliverAfterMs: uint64(p.DeliverAfterMs),
		Existing: existing,
	}
	if p.HasPosition {
		item.Producer, item.Epoch, item.Sequence = producerOf(p), p.Epoch, p.Sequence
	}
	table := crc32.MakeTable(crc32.Castagnoli) // the package's own table: no cost
	item.RawCRC = crc32.Checksum(p.Raw, table)
	var tail [5]byte
	if !p.HasCRC {
		tail[0] = crcField
		binary.LittleEndian.PutUint32(tail[1:], p.CRC)
		item.Tail = tail[:]
		item.RawCRC = crc32.Update(item.RawCRC, table, item.Tail)
	}
	b.AddPacket(&item)
}

// releaseFrames drops the packets' references, runs of one frame at once.
func (e *entry) releaseFrames() {
	for i := 0; i < len(e.queued); {
		in, n := e.queued[i].in, 1
		for i+n < len(e.queued) && e.queued[i+n].in == in {
			n++
		}
		in.unref(n)
		i += n
	}
	clear(e.queued)
	e.queued = e.queued[:0]
}

// maxLanesPerEntry bounds the lanes that the packets of an entry may wake, in all groups: what Apply writes for them is in
// memory at once, about a kilobyte each.
const maxLanesPerEntry = 1 << 16

// minEntryPackets is how many packets an entry may have in any case.
const minEntryPackets = 64

// maxEntryPackets is how many packets the next entry may have.
func (p *Partition) maxEntryPackets() int {
	return min(p.relay.cfg.EntryPackets, max(maxLanesPerEntry/max(p.loop.awakeGroups, 1), minEntryPackets))
}
