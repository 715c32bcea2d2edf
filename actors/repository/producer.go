package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// positionRange says that the positions from pos on got the numbers from seq on.
type positionRange struct {
	pos uint64
	seq Seq
	n   uint64
}

// producer is what a repository knows of one producer: positions up to last are
// accepted, and the numbers of the newest ones are kept as runs without a gap,
// oldest first.
type producer struct {
	epoch, last uint64
	seenMs      int64
	ranges      []positionRange
	firstRange  [1]positionRange // most have no more
	dirty       bool
	charged     int // of the cache's budget
}

// producerSet are what a repository knows of those that sent to it. Most repositories have one, whose
// positions lie without a gap: it is the repository's own, and lies in its record. Each other one has a
// record of its own.
type producerSet struct {
	inlineName    string // of own
	inline        *producer
	hasOthers     bool                 // there are, or were, others
	others        map[string]*producer // others that were lately looked at; nil: there is no such record
	inlineStorage producer             // own points at it
}

// maxInlineRanges bounds the runs of a repository's own producer: its record is written with each packet that is
// accepted or settled, and those of producers that take turns have kilobytes of them.
const maxInlineRanges = 8

// get returns nil and true where it is known that there is no record.
func (s *producerSet) get(id []byte) (p *producer, ok bool) {
	if s.inline != nil && s.inlineName == string(id) {
		return s.inline, true
	}
	if !s.hasOthers {
		return nil, true
	}
	p, ok = s.others[string(id)]
	return p, ok
}

func (s *producerSet) setOther(id string, p *producer) {
	s.hasOthers = true
	if s.others == nil {
		s.others = map[string]*producer{}
	}
	s.others[id] = p
}

func (p *producer) cost() int {
	if p == nil {
		return producerCost
	}
	return p.charged
}

// append leaves out what follows from the rest: the positions, and of a run that
// goes on where the one before ended all but its length.
func (p *producer) append(b []byte) []byte { return p.appendFields(append(b, version1), 0) }

// appendFields is append for a record that has a time already, of which this one's differs little.
func (p *producer) appendFields(b []byte, sinceMs int64) []byte {
	b = binary.AppendUvarint(b, p.epoch)
	b = binary.AppendUvarint(b, p.last)
	b = binary.AppendVarint(b, p.seenMs-sinceMs)
	expected := Seq(0)
	for i := range p.ranges {
		b = binary.AppendUvarint(b, p.ranges[i].n)
		b = binary.AppendVarint(b, int64(p.ranges[i].seq-expected))
		expected = p.ranges[i].seq + Seq(p.ranges[i].n)
	}
	return b
}

func (p *producer) decode(b []byte) error {
	d := decoder{b: b}
	if v := d.byte(); d.err == nil && v != version1 {
		return fmt.Errorf("unknown version %d", v)
	}
	return p.decodeFields(&d, 0)
}

func (p *producer) decodeFields(d *decoder, sinceMs int64) error {
	p.epoch, p.last, p.seenMs = d.uvarint(), d.uvarint(), sinceMs+d.varint()
	p.ranges = p.firstRange[:0]
	total, expected := uint64(0), Seq(0)
	for d.more() {
		x := positionRange{n: d.uvarint()}
		x.seq = expected + Seq(d.varint())
		p.ranges = append(p.ranges, x)
		total, expected = total+x.n, x.seq+Seq(x.n)
		if x.n == 0 || total < x.n || total > p.last {
			return fmt.Errorf("%d positions of %d", total, p.last)
		}
	}
	pos := p.last - total + 1
	for i := range p.ranges {
		p.ranges[i].pos = pos
		pos += p.ranges[i].n
	}
	return d.err
}

// advance accepts the next position as seq.
func (p *producer) advance(seq Seq) {
	p.last++
	if p.ranges == nil {
		p.ranges = p.firstRange[:0]
	}
	if n := len(p.ranges); n > 0 && p.ranges[n-1].seq+Seq(p.ranges[n-1].n) == seq {
		p.ranges[n-1].n++
	} else {
		p.ranges = append(p.ranges, positionRange{p.last, seq, 1})
	}
}

// trim drops what lies more than window positions back, as far as that is cheap.
func (p *producer) trim(window uint64) {
	drop := 0
	for drop < len(p.ranges)-1 && p.ranges[drop].pos+p.ranges[drop].n+window <= p.last+1 {
		drop++
	}
	p.ranges = append(p.ranges[:0], p.ranges[drop:]...)
	if r := &p.ranges[0]; r.n > 2*window { // a long run gives up what nobody may ask for
		cut := r.n - max(window, 1)
		r.pos, r.seq, r.n = r.pos+cut, r.seq+Seq(cut), r.n-cut
	}
}

// seqOf returns the number that a position got.
func (p *producer) seqOf(pos uint64) (Seq, bool) {
	for i := len(p.ranges) - 1; i >= 0; i-- {
		if r := &p.ranges[i]; pos >= r.pos {
			return r.seq + Seq(pos-r.pos), pos-r.pos < r.n
		}
	}
	return 0, false
}

// loadProducer returns nil when the repository does not know the producer, or no longer.
func (m *Machine) loadProducer(r *repo, id []byte) (*producer, error) {
	p, err := m.findProducer(r, id)
	if p == nil || m.idleExpired(p.seenMs, m.logTimeMs) {
		return nil, err
	}
	return p, nil
}

// findProducer is loadProducer for one that was idle for long, too: housekeeping comes to its record later.
func (m *Machine) findProducer(r *repo, id []byte) (*producer, error) {
	if p, ok := r.producers.get(id); ok {
		return p, nil
	}
	key := m.keyProducer(r.id, id)
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return nil, err
	}
	p := &producer{}
	if err := p.decode(v); err != nil {
		return nil, &CorruptError{bytes.Clone(key), err.Error()}
	}
	r.producers.setOther(m.producerName(id), p)
	m.chargeProducer(r, p)
	return p, nil
}

// addProducer begins with a producer that the repository does not know.
func (m *Machine) addProducer(r *repo, id []byte, epoch uint64) *producer {
	s := &r.producers
	p, _ := s.get(id) // it was looked for: if there is a record, it is here
	switch {
	case p != nil: // of one that was idle for long
	case s.inline == nil || m.idleExpired(s.inline.seenMs, m.logTimeMs):
		p = &s.inlineStorage
		s.inlineName, s.inline = m.producerName(id), p
	default:
		p = &producer{}
		s.setOther(m.producerName(id), p)
		m.touchRepo(r) // it says that there are others
		m.eff.set(m.keyIdleProducer(m.logTimeMs, r.id, id), nil)
	}
	p.epoch, p.last, p.ranges = epoch, 0, p.ranges[:0]
	return p
}

// producerName is id as a string: many repositories in a row have the same one.
func (m *Machine) producerName(id []byte) string {
	if m.lastProducer != string(id) {
		m.lastProducer = string(id)
	}
	return m.lastProducer
}

func (m *Machine) chargeProducer(r *repo, p *producer) {
	cost := producerCost + positionCost*cap(p.ranges)
	m.repos.charge(r, cost-p.charged)
	p.charged = cost
}

// storeProducer writes what has changed of a producer: the repository's own with the repository.
func (m *Machine) storeProducer(r *repo, id []byte, p *producer) {
	p.trim(m.cfg.ProducerWindowItems)
	p.dirty = false
	if s := &r.producers; p == s.inline {
		m.touchRepo(r)
		if len(p.ranges) <= maxInlineRanges {
			m.chargeProducer(r, p)
			return
		}
		moved := *p
		p, s.inline, s.inlineStorage = &moved, nil, producer{}
		s.setOther(m.producerName(id), p)
		m.eff.set(m.keyIdleProducer(p.seenMs, r.id, id), nil)
	}
	m.vbuf = p.append(m.vbuf[:0])
	m.eff.set(m.keyProducer(r.id, id), m.vbuf)
	m.chargeProducer(r, p)
}

// dropProducer forgets a producer that has a record. The cache remembers until the entry's end that
// there is none: the state shows it still.
func (m *Machine) dropProducer(r *repo, id []byte, p *producer) {
	m.eff.delete(m.keyProducer(r.id, id))
	m.repos.charge(r, producerCost-p.cost())
	r.producers.setOther(string(id), nil)
}
