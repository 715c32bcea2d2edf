package repository

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// Left is what a worker left with a packet that is done, as a settlement carries it
// and the state keeps it. What Apply needs of the packet itself travels with it,
// because the packet's bytes lie in the log, where Apply does not look.
type Left struct {
	// Packed says that Data is compressed with zstd. It is the proposer's doing: what
	// a compressor makes of the same bytes may differ between two builds.
	Packed bool
	// Kind is the packet's: it may have a time to live of its own.
	Kind []byte
	// ID is the packet's, and ContentCRC that of its content; empty: it has none. A
	// resend under it gets the packet's number for as long as the result is kept.
	ID         []byte
	ContentCRC uint32
	Data       []byte
}

// Flags of a result.
const (
	resultCompressed = 1 << 0
	resultHasID      = 1 << 1
	resultMoved      = 1 << 2 // of a kept one alone: another number has it
)

// Append encodes x, for SettleResult.
func (x *Left) Append(b []byte) []byte {
	b = append(b, x.flags())
	b = appendBytes(b, x.Kind)
	if len(x.ID) > 0 {
		b = appendBytes(b, x.ID)
		b = binary.LittleEndian.AppendUint32(b, x.ContentCRC)
	}
	return append(b, x.Data...)
}

func (x *Left) flags() (flags byte) {
	if x.Packed {
		flags |= resultCompressed
	}
	if len(x.ID) > 0 {
		flags |= resultHasID
	}
	return flags
}

var errResultFlags = errors.New("result: flags are not known")

// Decode reads what Append wrote. x refers to b.
func (x *Left) Decode(b []byte) error {
	d := decoder{b: b}
	flags := d.byte()
	*x = Left{Packed: flags&resultCompressed != 0, Kind: d.bytes()}
	if flags&resultHasID != 0 {
		x.ID, x.ContentCRC = d.bytes(), d.uint32()
	}
	if d.err == nil && flags >= resultMoved {
		return errResultFlags
	}
	if d.err == nil {
		x.Data = b[d.off:]
	}
	return d.err
}

// storeResult stores what a worker left with a packet, and the packet's id anew: a
// resend is a duplicate for as long as there is a result to answer it with.
func (m *Machine) storeResult(g *group, r *repo, rank Rank, l *lane, q *SettleResult) error {
	var x Left
	if err := x.Decode(q.Result); err != nil {
		return err
	}
	ttl := g.cfg.ResultTTL(x.Kind)
	if ttl == 0 {
		ttl = m.cfg.ResultTTLMs
	}
	until := m.logTimeMs + int64(ttl)
	in := m.currentBucket()
	if b := &m.buckets[len(m.buckets)-1]; until > b.untilMs {
		b.untilMs, m.statsDirty = until, true
	}
	b := binary.AppendUvarint(append(m.vbuf[:0], version1, x.flags()&resultCompressed), uint64(until))
	m.vbuf = append(b, x.Data...)
	m.eff.set(m.keyResult(in, g.cfg.ID, r.id, q.Seq), m.vbuf)
	before, err := m.seqsBeforeRedrive(g, r, l, rank, q.Seq)
	if err != nil {
		return err
	}
	if len(x.ID) > 0 {
		seq := q.Seq
		if n := len(before); n > 0 && m.levelCorrected() {
			seq = before[n-1] // the number that all groups know
		}
		if err := m.extendID(r.id, x.ID, seq, x.ContentCRC, until); err != nil {
			return err
		}
	}
	// Who knows the packet by a number that it had before finds its result too.
	b = binary.AppendUvarint(append(m.vbuf[:0], version1, resultMoved), uint64(until))
	m.vbuf = binary.AppendUvarint(b, uint64(q.Seq))
	for _, seq := range before {
		m.eff.set(m.keyResult(in, g.cfg.ID, r.id, seq), m.vbuf)
	}
	return nil
}

// seqsBeforeRedrive lists the numbers that a packet of a lane had before it was redriven, newest first.
func (m *Machine) seqsBeforeRedrive(g *group, r *repo, l *lane, rank Rank, seq Seq) ([]Seq, error) {
	if l.redriven[rank] == 0 {
		return nil, nil
	}
	list, err := m.listRedriven(g, r, rank, seq-1, 1)
	if err != nil || len(list) == 0 || list[0].seq != seq {
		return nil, err
	}
	return append([]Seq{list[0].redriveOf}, list[0].earlierSeqs...), nil
}

// extendID has the id of a packet be known until its result ends, or for the rest of the dedup window if that is longer.
// A newer packet that was sent under the same id keeps it.
func (m *Machine) extendID(repo string, id []byte, seq Seq, crc uint32, until int64) error {
	at := until - int64(m.cfg.DedupWindowMs)
	// The former rule looked for the known id only where its time may be the longer one: a result then took the id
	// from a newer packet, or shortened the time that another group's result had given it.
	if m.levelCorrected() || at < m.logTimeMs {
		known, since, _, found, err := m.findIDWithTime(repo, id)
		switch {
		case err != nil:
			return err
		case found && (known > seq || known == seq && since >= at):
			return nil
		case found:
			at = max(at, since)
		}
	}
	m.writeID(repo, id, seq, crc, at)
	if b := &m.buckets[len(m.buckets)-1]; m.levelCorrected() && at+int64(m.cfg.DedupWindowMs) > b.untilMs {
		b.untilMs, m.statsDirty = at+int64(m.cfg.DedupWindowMs), true // it was another result's time
	}
	return nil
}

// Result is what a worker left with a packet.
type Result struct {
	Packed  bool  // Data is compressed with zstd
	UntilMs int64 // log time at which it ends
	Data    []byte
	Seq     Seq // whose it is: another one where the packet was redriven
}

// maxResultRedirects bounds how often a packet that was redriven is followed.
const maxResultRedirects = 16

// ResultOf returns what a worker of the group left with a packet, in new memory. A result
// whose time to live has passed is not found, swept or not. now is the time of the question:
// the log's own time stands still while the partition has no entries. Where the last entry
// is later, its time counts.
func (m *Machine) ResultOf(id GroupID, repo []byte, seq Seq, now int64) (x Result, ok bool, err error) {
	for range maxResultRedirects {
		moved, err := m.readResult(id, repo, seq, &x)
		if err != nil || moved == 0 {
			return x, x.UntilMs > max(now, m.logTimeMs), err
		}
		seq = moved
	}
	return Result{}, false, nil
}

// readResult reads the result that is kept under a number into x, or else the number
// that it moved to. What there is not ends at 0.
func (m *Machine) readResult(id GroupID, repo []byte, seq Seq, x *Result) (moved Seq, err error) {
	*x = Result{Seq: seq}
	for i := len(m.buckets) - 1; i >= 0; i-- {
		key := m.keyResult(m.buckets[i].id, id, string(repo), seq)
		v, ok, err := m.state.Get(key)
		if err != nil {
			return 0, err
		}
		if !ok {
			continue
		}
		d := decoder{b: v}
		version, flags, until := d.byte(), d.byte(), int64(d.uvarint())
		if flags == resultMoved {
			moved = Seq(d.uvarint())
		}
		if d.err != nil || version != version1 || flags&^(resultCompressed|resultMoved) != 0 {
			return 0, &CorruptError{cloneKey(key), "result"}
		}
		if moved == 0 {
			*x = Result{Packed: flags&resultCompressed != 0, UntilMs: until, Data: bytes.Clone(v[d.off:]), Seq: seq}
		}
		return moved, nil
	}
	return 0, nil
}
