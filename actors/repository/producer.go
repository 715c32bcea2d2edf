package repository

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// maxInlineRanges limits the ranges of the inline producer. The repository's record is written for
// each accepted or settled packet, and producers that alternate have kilobytes of ranges.
const maxInlineRanges = 8

// addProducer starts the state of a producer that is new to the repository, or whose state has expired.
func (m *Machine) addProducer(r *state.Repo, id []byte, epoch uint64) *record.Producer {
	s := &r.Producers
	p, _ := s.Get(id) // LoadProducer has cached the record, if there is one
	switch {
	case p != nil: // reuse the expired producer's record
	case s.Inline == nil || m.state.IdleExpired(s.Inline.SeenMs, m.state.LogTimeMs):
		p = &s.InlineStorage
		s.InlineName, s.Inline = m.state.ProducerName(id), p
	default:
		p = &record.Producer{}
		s.SetOther(m.state.ProducerName(id), p)
		m.touchRepo(r) // the repository's record must be stored, because it contains HasOthers
		m.eff.set(m.state.Keys.IdleProducer(m.state.LogTimeMs, r.ID, id), nil)
	}
	p.Epoch, p.Last, p.Ranges = epoch, 0, p.Ranges[:0]
	return p
}

// storeProducer writes a changed producer. The inline producer is written with its repository,
// until it has too many ranges and gets its own record.
func (m *Machine) storeProducer(r *state.Repo, id []byte, p *record.Producer) {
	p.Trim(m.state.Cfg.ProducerWindowItems)
	p.Dirty = false
	if s := &r.Producers; p == s.Inline {
		m.touchRepo(r)
		if len(p.Ranges) <= maxInlineRanges {
			m.state.ChargeProducer(r, p)
			return
		}
		moved := *p
		p, s.Inline, s.InlineStorage = &moved, nil, record.Producer{}
		s.SetOther(m.state.ProducerName(id), p)
		m.eff.set(m.state.Keys.IdleProducer(p.SeenMs, r.ID, id), nil)
	}
	m.vbuf = p.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Producer(r.ID, id), m.vbuf)
	m.state.ChargeProducer(r, p)
}

// dropProducer deletes a producer's record. It caches the absence, because the state still has the
// record until this entry's writes are made.
func (m *Machine) dropProducer(r *state.Repo, id []byte, p *record.Producer) {
	m.eff.delete(m.state.Keys.Producer(r.ID, id))
	m.state.Repos.Charge(r, state.ProducerCost-state.CostOf(p))
	r.Producers.SetOther(string(id), nil)
}

// withContentCheck compares a packet whose position is a duplicate with the packet that has its id. The first
// reply, which may have been lost, did so too. The repeated reply must say the same.
func (b *repoPublish) withContentCheck(p *commandPacket, res PublishResult) (PublishResult, error) {
	if res.Code != Duplicate || len(p.id) == 0 {
		return res, nil
	}
	known, found, err := b.m.state.FindID(b.r.ID, p.id, b.m.state.LogTimeMs)
	res.ContentDiffers = found && known.Seq == res.Seq && p.differsFrom(&known)
	if err != nil || b.isSend(p) { // a send's position proves that it is a resend
		return res, err
	}
	return b.checkConflict(p, res)
}

// advancePosition records the sequence that was assigned to the producer's next position. The caller must first check
// the packet with CheckPosition.
func (m *Machine) advancePosition(r *state.Repo, p *commandPacket, prod **record.Producer, seq Seq) {
	x := *prod
	switch {
	case x == nil:
		x = m.addProducer(r, p.producer, p.epoch)
		*prod = x
	case p.epoch > x.Epoch:
		x.Epoch, x.Last, x.Ranges = p.epoch, 0, x.Ranges[:0]
	}
	x.Advance(seq)
	x.SeenMs = m.state.LogTimeMs
	if wire.IsSendProducer(p.producer) && !m.state.Replays(legacy.NoState) {
		x.SeenMs += max(minSendMemoryMs-int64(m.state.Cfg.ProducerIdleMs), 0)
		m.markUsesSends()
	}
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
func (m *Machine) storePositions(r *state.Repo) {
	for i := range m.advanced {
		x := &m.advanced[i]
		m.storeProducer(r, x.name, x.p)
	}
	clear(m.advanced)
	m.advanced = m.advanced[:0]
}

func (m *Machine) loadFences() error {
	prefix := bytes.Clone(m.state.Keys.Meta(record.MetaFence))
	return state.ScanChecked(m.state.Reader.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
		var f record.Fence
		err := f.Decode(v)
		m.rememberFence(string(k[len(prefix):]), f)
		return true, state.CorruptIf(k, err)
	})
}

func (m *Machine) applyFence(body []byte) error {
	d := decode.New(body)
	name, epoch := string(d.Bytes()), d.Uvarint()
	if d.Err() != nil {
		return fmt.Errorf("decode fence: %w", d.Err())
	}
	if m.state.Fences[name].Epoch >= epoch || m.state.Namespace(namespace.Of(name)) == nil && !m.state.Replays(legacy.NoNamespaces) {
		return nil
	}
	f := record.Fence{Epoch: epoch, AtMs: m.state.LogTimeMs}
	m.rememberFence(name, f)
	m.vbuf = f.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Fence(name), m.vbuf)
	return nil
}

// rememberFence caches a fence. FencesByAge is sorted by time and then by name, so that it has the
// same order after a restart.
func (m *Machine) rememberFence(name string, f record.Fence) {
	m.state.Fences[name] = f
	mark := state.FenceByAge{AtMs: f.AtMs, Name: name}
	at, _ := slices.BinarySearchFunc(m.state.FencesByAge, mark, func(a, b state.FenceByAge) int {
		return cmp.Or(cmp.Compare(a.AtMs, b.AtMs), strings.Compare(a.Name, b.Name))
	})
	m.state.FencesByAge = slices.Insert(m.state.FencesByAge, at, mark)
}

// dropFences deletes at most limit fences that are older than the producer idle time. Any producer
// record that they could fence has expired too.
func (m *Machine) dropFences(limit int) {
	n := 0
	for ; n < len(m.state.FencesByAge) && limit > 0; n++ {
		mark := m.state.FencesByAge[n]
		if m.state.Fences[mark.Name].AtMs != mark.AtMs {
			continue
		}
		if !m.state.IdleExpired(mark.AtMs, m.state.LogTimeMs) {
			break
		}
		m.eff.delete(m.state.Keys.Fence(mark.Name))
		delete(m.state.Fences, mark.Name)
		m.eff.Results.WorkDone++
		limit--
	}
	m.state.FencesByAge = slices.Delete(m.state.FencesByAge, 0, n)
}

// ProducerForSpelling returns the producer name under which a repository counts packets that were sent to
// another spelling of its name. A producer numbers its packets from 1 for each spelling. With a
// shared count, the packets of the second spelling would be mistaken for resends of the first.
func ProducerForSpelling(producer, spelling []byte) []byte {
	b := make([]byte, 0, len(producer)+1+len(spelling))
	return append(append(append(b, producer...), state.SpellingSeparator), spelling...)
}
