package sim

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// sentPacket is the producer's record of a packet. All resends share it.
type sentPacket struct {
	serial   uint64
	repo     string
	group    storage.RaftGroupID
	content  []byte
	crc      uint32
	priority repository.Priority
	ttl      uint64 // ms; 0: none
	delay    uint64 // ms
	id       []byte
	kind     string
	branch   string
	cost     uint32 // if 0, the packet also has no metadata
	producer string
	epoch    uint64
	position uint64 // 0: none
	acked    repository.Seq
}

func (p *sentPacket) String() string {
	return fmt.Sprintf("packet %d (%q of %s.%d/%d id %q)", p.serial, p.repo, p.producer, p.epoch, p.position, p.id)
}

// label returns the text with which the packet's content begins. No other packet has it.
func (p *sentPacket) label() []byte {
	return fmt.Appendf(nil, "packet %d of %s ", p.serial, p.producer)
}

// publishFailure is the reason why a packet has no result from Apply.
type publishFailure uint8

const (
	noFailure publishFailure = iota
	notLeader
	outcomeUnknown
	leaderBusy
)

type publishReply struct {
	p       *sentPacket
	result  repository.PublishResult
	failure publishFailure
}

// producer publishes to the repositories of one partition.
type producer struct {
	*client
	epoch         uint64
	usesIDs       bool // packets carry an id
	usesPositions bool // packets carry a position
	outboxes      []*repoOutbox
}

// repoOutbox holds a producer's unacknowledged packets for one repository.
type repoOutbox struct {
	repo      string
	next      uint64
	created   int // packets
	unacked   []*sentPacket
	resend    bool
	lastReply publishReply
	orphans   []*sentPacket // packets with an id that an earlier epoch left unacknowledged
}

// maxOrphans is the number of orphans above which an outbox gets no new packets. Otherwise a run with many restarts and few
// leaders would spend most of its time on their backlog, after the faults have ended.
const maxOrphans = 8

func newProducer(w *world, i int) *producer {
	r := rand.New(rand.NewPCG(w.settings.Seed, uint64(100+i)))
	p := &producer{epoch: 1, client: &client{
		w: w, name: fmt.Sprintf("p%d", i), group: storage.RaftGroupID(1 + i%w.settings.Groups), stream: &clientStream{node: 1},
	}}
	p.onStreamBroken = func() {
		for _, l := range p.outboxes {
			l.resend = true
		}
	}
	switch r.IntN(6) {
	case 0:
		p.usesIDs = true
	case 1, 2:
		p.usesIDs, p.usesPositions = true, true
	default:
		p.usesPositions = true
	}
	p.reset()
	return p
}

func (p *producer) reset() {
	old := p.outboxes
	p.outboxes = nil
	for i, repo := range p.w.orderedRepos(int(p.group)) {
		l := &repoOutbox{repo: repo, next: 1}
		if old != nil && p.usesIDs && old[i].repo == repo {
			l.orphans = append(old[i].orphans, old[i].unacked...)
		}
		p.outboxes = append(p.outboxes, l)
	}
}

func (p *producer) step(o op) bool {
	switch o.kind {
	case opSend:
		return p.send(newRand(o.n))
	case opRestart:
		if !p.usesPositions {
			return false
		}
		p.epoch++
		p.reset()
		p.reconnect(o.b)
		return true
	}
	return false
}

// sendFrame queues packets of one repository on the stream.
func (p *producer) sendFrame(packets []*sentPacket) {
	s := p.stream
	take := func(r publishReply) { s.queueReply(func() { p.onReply(r) }) }
	p.queueRequest(clientRequest{
		repo:  packets[0].repo,
		serve: func(d *partitionLeader) { d.offer(packets, take) },
		refuse: func() {
			for _, x := range packets {
				p.onReply(publishReply{p: x, failure: notLeader})
			}
		},
	})
}

// send sends a frame to a random repository: either unacknowledged packets again, or new ones.
func (p *producer) send(r *rand.Rand) bool {
	if p.w.catalog != nil && (p.healing || r.IntN(8) == 0) {
		p.followNamespace()
	}
	l := p.outboxes[r.IntN(len(p.outboxes))]
	if len(p.stream.requests) >= maxQueuedRequests {
		return false
	}
	if len(l.unacked) > 0 && (l.resend || r.IntN(10) == 0) {
		l.resend = false
		n := len(l.unacked)
		if r.IntN(4) == 0 {
			n = 1 + r.IntN(n)
			l.resend = true
		}
		p.sendFrame(append([]*sentPacket(nil), l.unacked[:n]...))
		return true
	}
	l.resend = l.resend && len(l.unacked) > 0
	room := p.w.settings.Window - len(l.unacked)
	if l.resend || room <= 0 || p.healing && len(l.orphans) == 0 {
		return false
	}
	var frame []*sentPacket
	for n := 1 + r.IntN(min(room, 4)); n > 0; n-- {
		if len(l.orphans) > 0 && (p.healing || len(l.orphans) > maxOrphans || r.IntN(2) == 0) {
			frame = append(frame, p.adoptOrphan(l, l.orphans[0]))
			l.orphans = l.orphans[1:]
			continue
		}
		if p.healing {
			break
		}
		frame = append(frame, p.newPacket(l, r))
	}
	l.unacked = append(l.unacked, frame...)
	p.sendFrame(frame)
	return true
}

func (p *producer) newPacket(l *repoOutbox, r *rand.Rand) *sentPacket {
	p.w.serial++
	s := &sentPacket{serial: p.w.serial, repo: l.repo, group: p.group, producer: p.name, epoch: p.epoch, priority: repository.PriorityNormal}
	if r.IntN(4) == 0 && (p.w.settings.Growing == 0 || s.serial%8 == 0) { // if leases should grow, vary less, because a lease has only one priority
		s.priority = repository.Priority(r.IntN(repository.Priorities))
	}
	if most := p.w.settings.TTLMs; most > 0 && r.IntN(3) == 0 {
		s.ttl = uint64(1 + r.IntN(most))
	}
	if w := p.w; w.settings.Policies > 0 && r.IntN(4) == 0 || w.catalog != nil && r.IntN(10) == 0 {
		if s.delay = uint64(r.IntN(2000)); s.ttl > 0 {
			s.delay %= s.ttl
		}
	}
	s.content = append(s.label(), strings.Repeat("x", r.IntN(100))...)
	id := fmt.Sprintf("id-%d", s.serial)
	if l.created++; p.w.catalog != nil { // all namespaces get the same ids
		s.kind, id = oneOf(r, packetKinds...), fmt.Sprintf("%s.%d-%d", p.name, p.epoch, l.created)
		s.content = withKind(s.kind, s.content)
	}
	if p.w.settings.Costly > 0 {
		s.addCostlyFields(r)
	}
	s.crc = crc32.Checksum(s.content, castagnoli)
	if p.usesIDs {
		s.id = []byte(id)
	}
	p.assignPosition(l, s)
	return s
}

// adoptOrphan copies a packet of an earlier epoch, with the same id and content but a new position.
func (p *producer) adoptOrphan(l *repoOutbox, o *sentPacket) *sentPacket {
	s := *o
	s.epoch = p.epoch
	p.assignPosition(l, &s)
	return &s
}

func (p *producer) assignPosition(l *repoOutbox, s *sentPacket) {
	if p.usesPositions {
		s.position = l.next
		l.next++
	}
}

func (p *producer) outbox(repo string) *repoOutbox {
	for _, l := range p.outboxes {
		if l.repo == repo {
			return l
		}
	}
	return nil
}

// onReply handles the reply for one packet.
func (p *producer) onReply(r publishReply) {
	l := p.outbox(r.p.repo)
	if l == nil {
		return // the namespace is deleted
	}
	l.lastReply = r
	p.w.trace("%s got %d %d for %d", p.name, r.failure, r.result.Code, r.p.serial)
	if r.p.epoch != p.epoch && p.usesPositions {
		return
	}
	if r.failure != noFailure {
		l.resend = true
		return
	}
	switch r.result.Code {
	case repository.OK, repository.Duplicate:
		p.w.oracle.checkReceipt(r.p, &r.result)
		l.ack(r.p)
	case repository.Gap, repository.UnknownProducer:
		// The reply may expect a position that was acknowledged long ago. A deposed leader refuses
		// from its stale state, so a refusal proves nothing.
		l.resend = true
	case repository.TooOld:
		if r.p.acked == 0 {
			p.w.violate("%s: too old, and never acknowledged", r.p)
		}
	case repository.BacklogFull, repository.UnknownNamespace:
		l.resend = true
	default:
		p.w.violate("%s: refused with code %d", r.p, r.result.Code)
	}
}

func (l *repoOutbox) ack(p *sentPacket) {
	for i, x := range l.unacked {
		if x == p {
			l.unacked = append(append([]*sentPacket(nil), l.unacked[:i]...), l.unacked[i+1:]...)
			return
		}
	}
}

// busy reports whether the producer has packets without a receipt.
func (p *producer) busy() bool {
	for _, l := range p.outboxes {
		if len(l.unacked)+len(l.orphans) > 0 {
			return true
		}
	}
	return false
}

// describePending describes the packets without a receipt, for a failure message.
func (p *producer) describePending() string {
	for _, l := range p.outboxes {
		if len(l.unacked)+len(l.orphans) > 0 {
			text := fmt.Sprintf("%s at node %d has %d frames out, %d replies in; %d orphans of %s", p.name, p.stream.node, len(p.stream.requests), len(p.stream.replies), len(l.orphans), l.repo)
			if len(l.unacked) > 0 {
				text += fmt.Sprintf("; waits for %d receipts from %s on, last answer %v", len(l.unacked), l.unacked[0], l.lastReply)
			}
			return text
		}
	}
	return ""
}
