package actors

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/applied"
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

// proposalDone is called once for each proposal, from the engine.
func (e *entry) proposalDone(result any, err error) {
	e.result, e.err = result, err
	e.partition.finished <- e // has room: one entry is in flight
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

func (e *entry) reset() {
	if e.applied != nil {
		e.applied.Drop()
	}
	clear(e.settles)
	clear(e.grants)
	clear(e.commands)
	clear(e.repos)
	clear(e.packets)
	e.settles, e.grants, e.commands = e.settles[:0], e.grants[:0], e.commands[:0]
	e.repos, e.packets, e.ids = e.repos[:0], e.packets[:0], e.ids[:0]
	e.applied, e.err, e.bytes = nil, nil, 0
}
