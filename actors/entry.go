package actors

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/envelope"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/reponame"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// entry holds the content of a raft entry, and the callers that wait for the entry's result. The struct is reused after
// the last of these callers has been answered.
type entry struct {
	partition       *Partition
	term            uint64
	settles         []pendingSettle
	grants          []pendingGrant
	firstEarlyGrant int // grants from this index on are for the entry's own packets
	commands        []pendingCommand
	repos           []repoSpan
	packets         []proposedPacket
	traced          []tracedPacket
	queued          []queuedPacket // only until the entry is built
	ids             []byte         // the ids of all packets, concatenated
	data            *[]byte        // the proposed bytes
	bytes           int            // chargedBytes of its packets
	erases          bool
	times           entryTimes

	result   any
	err      error
	reported bool // true once the partition loop has received the entry's result
	applied  *applied.Result
	onDone   func(any, error)
}

// repoSpan locates the packets of one repository: entry.packets[from:to].
type repoSpan struct {
	repo     *activeRepo
	from, to int
	bytes    int // chargedBytes of these packets
}

// proposedPacket is the data that is needed to answer a packet after its frame was released.
type proposedPacket struct {
	sink           Sink
	index          uint64
	flight         *packetFlight
	arrived        time.Duration
	idStart, idEnd uint32 // in entry.ids
	idByContent    bool
}

// build encodes the entry. That copies the packets, so it releases their frames and their intake
// budget.
func (e *entry) build(b *repository.EntryBuilder, relay *Relay) {
	if e.data, _ = relay.entryBuffers.Get().(*[]byte); e.data == nil {
		e.data = new([]byte)
	}
	b.Reset(slices.Grow((*e.data)[:0], e.estimatedSize()))
	for i := range e.settles {
		b.AddSettle(e.partition.filterSettle(e.settles[i].settle))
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
		e.partition.loop.packer.endEntry()
		relay.intake.releaseRepos(e.repos)
		e.releaseFrames()
	}
	for i := e.firstEarlyGrant; i < len(e.grants); i++ {
		b.AddGrant(e.grants[i].grant)
	}
	e.erases, *e.data = b.Erases(), b.Bytes()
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
		n += resultBytes(e.settles[i].settle)
	}
	return n
}

// resultBytes is the approximate size of a settlement's results and other effects.
func resultBytes(s *repository.Settle) (n int) {
	for i := range s.Results {
		n += s.Results[i].Size()
	}
	return n
}

func (e *entry) addRepo(b *repository.EntryBuilder, g *repoSpan) {
	b.BeginRepo(g.repo.name)
	existing, tracer := !reponame.IsCanonical(namespace.Plain(g.repo.name)), e.partition.relay.cfg.Tracer
	for i := g.from; i < g.to; i++ {
		e.prefetchPackets(i)
		q := &e.queued[i]
		p := q.in.packet(q.at)
		var traceparent []byte
		if tracer != nil {
			traceparent = e.trace(tracer, g.repo.name, p)
		}
		e.addPacket(b, g.repo.name, p, e.partition.loop.packer.pack(p), existing, traceparent)
		from := len(e.ids)
		e.ids = append(e.ids, p.ID...)
		e.packets = append(e.packets, proposedPacket{
			sink: q.in.sink, index: q.in.frame.Index(int(q.at)), flight: q.flight, arrived: q.in.arrived,
			idStart: uint32(from), idEnd: uint32(len(e.ids)), idByContent: p.IDByContent,
		})
	}
	b.EndRepo()
}

// prefetchPackets prefetches the packets after queued[i]: the parsed fields six ahead, and the
// bytes two ahead.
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

// addPacket copies a packet into the entry. It uses the packed form if there is one, and otherwise the bytes that were
// sent. If the sender gave no checksum of the content, addPacket appends a checksum, so that workers can verify the
// content. The last argument holds further encoded fields to append, and may be nil.
func (e *entry) addPacket(b *repository.EntryBuilder, repo []byte, p *wire.Packet, packed []byte, existing bool, more []byte) {
	item := repository.PublishPacket{
		Raw: packed, ContentCRC: p.CRC, Priority: repository.PriorityOf(p.Priority), ID: p.ID,
		TTLMs: uint64(p.TTLMs), DeliverAfterMs: uint64(p.DeliverAfterMs),
		RequireRepo: existing, Timer: timerOf(p),
	}
	if packed == nil {
		item.Raw, item.RawCRC = p.Raw, p.RawCRC()
	} else {
		item.RawCRC = wire.ContentCRC(packed)
	}
	if p.HasPosition {
		item.Producer, item.Epoch, item.Sequence = producerOf(p), p.Epoch, p.Sequence
	}
	var tail [5]byte
	if !p.HasCRC {
		tail[0] = crcField
		binary.LittleEndian.PutUint32(tail[1:], p.CRC)
		item.Tail = tail[:]
		item.RawCRC = crc32.Update(item.RawCRC, crc32.MakeTable(crc32.Castagnoli), item.Tail) // a shared table
	}
	if more != nil {
		item.Tail = slices.Concat(item.Tail, more)
		item.RawCRC = crc32.Update(item.RawCRC, crc32.MakeTable(crc32.Castagnoli), more)
	}
	e.partition.filterPacket(repo, &item)
	b.AddPacket(&item)
}

// releaseFrames drops the packets' references to their frames, with one call for neighbours from
// the same frame.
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

// proposalDone is called by the Proposer, once for each proposal.
func (e *entry) proposalDone(result any, err error) {
	e.result, e.err, e.times.done = result, err, e.partition.relay.now()
	e.partition.reported <- e // never blocks, because the channel has room for all entries in flight
}

// answerCommands answers all commands with the results of Apply, or with err if err is not nil.
func (e *entry) answerCommands(err error) {
	var res *repository.Results
	if err == nil {
		res = &e.applied.Effects.Results
	}
	for i := range e.settles {
		var out repository.SettleOutcome
		if err == nil {
			if out = res.Settles[i]; out.Code == repository.OK {
				e.countNext(e.settles[i].settle)
			}
		}
		e.settles[i].done(out, err)
	}
	for i := range e.grants {
		var out *repository.GrantResult
		if err == nil {
			out = &res.Grants[i]
		}
		e.grants[i].done(out, err)
	}
	for i := range e.commands {
		e.commands[i].done(res, err)
	}
}

func (e *entry) reset() {
	if e.applied != nil {
		e.applied.Drop()
	}
	clear(e.settles)
	clear(e.grants)
	clear(e.commands)
	clear(e.repos)
	clear(e.packets)
	clear(e.traced)
	e.settles, e.grants, e.commands = e.settles[:0], e.grants[:0], e.commands[:0]
	e.repos, e.packets, e.traced, e.ids = e.repos[:0], e.packets[:0], e.traced[:0], e.ids[:0]
	e.applied, e.err, e.bytes, e.reported = nil, nil, 0, false
}
