package repository

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// maxInlineRanges limits the ranges of the inline producer. The repository's record is written for
// each accepted or settled packet, and producers that alternate have kilobytes of ranges.
const maxInlineRanges = 8

func costOf(p *record.Producer) int {
	if p == nil {
		return producerCost
	}
	return p.Charged
}

// addProducer starts the state of a producer for which loadProducer returned nil.
func (m *Machine) addProducer(r *repo, id []byte, epoch uint64) *record.Producer {
	s := &r.Producers
	p, _ := s.Get(id) // loadProducer has cached the record, if there is one
	switch {
	case p != nil: // reuse the expired producer's record
	case s.Inline == nil || m.idleExpired(s.Inline.SeenMs, m.logTimeMs):
		p = &s.InlineStorage
		s.InlineName, s.Inline = m.producerName(id), p
	default:
		p = &record.Producer{}
		s.SetOther(m.producerName(id), p)
		m.touchRepo(r) // the repository's record must be stored, because it contains HasOthers
		m.eff.set(m.keys.IdleProducer(m.logTimeMs, r.id, id), nil)
	}
	p.Epoch, p.Last, p.Ranges = epoch, 0, p.Ranges[:0]
	return p
}

// storeProducer writes a changed producer. The inline producer is written with its repository,
// until it has too many ranges and gets its own record.
func (m *Machine) storeProducer(r *repo, id []byte, p *record.Producer) {
	p.Trim(m.cfg.ProducerWindowItems)
	p.Dirty = false
	if s := &r.Producers; p == s.Inline {
		m.touchRepo(r)
		if len(p.Ranges) <= maxInlineRanges {
			m.chargeProducer(r, p)
			return
		}
		moved := *p
		p, s.Inline, s.InlineStorage = &moved, nil, record.Producer{}
		s.SetOther(m.producerName(id), p)
		m.eff.set(m.keys.IdleProducer(p.SeenMs, r.id, id), nil)
	}
	m.vbuf = p.Append(m.vbuf[:0])
	m.eff.set(m.keys.Producer(r.id, id), m.vbuf)
	m.chargeProducer(r, p)
}

// dropProducer deletes a producer's record. It caches the absence, because the state still has the
// record until this entry's writes are made.
func (m *Machine) dropProducer(r *repo, id []byte, p *record.Producer) {
	m.eff.delete(m.keys.Producer(r.id, id))
	m.repos.charge(r, producerCost-costOf(p))
	r.Producers.SetOther(string(id), nil)
}

// withContentCheck sets ContentDiffers for a duplicate position whose packet has an id. The first
// reply, which may have been lost, compared the content with that of the id's packet. The repeated
// reply must say the same.
func (m *Machine) withContentCheck(r *repo, p *commandPacket, res PublishResult) (PublishResult, error) {
	if res.Code != Duplicate || len(p.id) == 0 {
		return res, nil
	}
	known, found, err := m.findID(r.id, p.id, m.logTimeMs)
	res.ContentDiffers = found && known.Seq == res.Seq && known.CRC != p.contentCRC
	return res, err
}

// advancePosition records that the producer's next position got the sequence seq. checkPosition
// must have passed the packet.
func (m *Machine) advancePosition(r *repo, p *commandPacket, prod **record.Producer, seq Seq) {
	x := *prod
	switch {
	case x == nil:
		x = m.addProducer(r, p.producer, p.epoch)
		*prod = x
	case p.epoch > x.Epoch:
		x.Epoch, x.Last, x.Ranges = p.epoch, 0, x.Ranges[:0]
	}
	x.Advance(seq)
	x.SeenMs = m.logTimeMs
	if !x.Dirty {
		x.Dirty = true
		m.advanced = append(m.advanced, advancedProducer{p.producer, x})
	}
}

// advancedProducer is a producer whose position the current repoPublish has advanced. Its record
// may take kilobytes, so it is written once, however often producers alternate.
type advancedProducer struct {
	name []byte
	p    *record.Producer
}

// storePositions writes the records of the producers in m.advanced.
func (m *Machine) storePositions(r *repo) {
	for i := range m.advanced {
		x := &m.advanced[i]
		m.storeProducer(r, x.name, x.p)
	}
	clear(m.advanced)
	m.advanced = m.advanced[:0]
}

// fenceByAge is an element of View.fencesByAge. It is obsolete if the producer has a newer
// fence.
type fenceByAge struct {
	atMs int64
	name string
}

func (m *Machine) loadFences() error {
	prefix := bytes.Clone(m.keys.Meta(record.MetaFence))
	return scanChecked(m.state.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var f record.Fence
		err := f.Decode(v)
		m.rememberFence(string(k[len(prefix):]), f)
		return true, corruptIf(k, err)
	})
}

func (m *Machine) applyFence(body []byte) error {
	d := decode.New(body)
	name, epoch := string(d.Bytes()), d.Uvarint()
	if d.Err() != nil {
		return fmt.Errorf("decode fence: %w", d.Err())
	}
	if m.fences[name].Epoch >= epoch || m.levelManaged() && m.namespace(namespace.Of(name)) == nil {
		return nil
	}
	f := record.Fence{Epoch: epoch, AtMs: m.logTimeMs}
	m.rememberFence(name, f)
	m.vbuf = f.Append(m.vbuf[:0])
	m.eff.set(m.keys.Fence(name), m.vbuf)
	return nil
}

// rememberFence caches a fence. fencesByAge is sorted by time and then by name, so that it has the
// same order after a restart.
func (m *Machine) rememberFence(name string, f record.Fence) {
	m.fences[name] = f
	mark := fenceByAge{f.AtMs, name}
	at, _ := slices.BinarySearchFunc(m.fencesByAge, mark, func(a, b fenceByAge) int {
		return cmp.Or(cmp.Compare(a.atMs, b.atMs), strings.Compare(a.name, b.name))
	})
	m.fencesByAge = slices.Insert(m.fencesByAge, at, mark)
}

// dropFences deletes at most limit fences that are older than the producer idle time. Any producer
// record that they could fence has expired too.
func (m *Machine) dropFences(limit int) {
	n := 0
	for ; n < len(m.fencesByAge) && limit > 0; n++ {
		mark := m.fencesByAge[n]
		if m.fences[mark.name].AtMs != mark.atMs {
			continue
		}
		if !m.idleExpired(mark.atMs, m.logTimeMs) {
			break
		}
		m.eff.delete(m.keys.Fence(mark.name))
		delete(m.fences, mark.name)
		m.eff.Results.WorkDone++
		limit--
	}
	m.fencesByAge = slices.Delete(m.fencesByAge, 0, n)
}
