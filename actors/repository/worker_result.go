package repository

import (
	"cmp"
	"encoding/binary"
	"errors"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// WorkerResult is a worker's result for a packet, as a settlement carries it. It includes the packet's
// fields that Apply needs, because Apply never reads payloads from the log.
type WorkerResult struct {
	// Compressed is true if Data is compressed with zstd. The proposer compresses, because two builds
	// may compress the same bytes differently.
	Compressed bool
	// Kind is the packet's kind, which may have its own result time to live.
	Kind []byte
	// ID is the packet id, or empty, and ContentCRC is the checksum of the packet's content. A
	// resend with this id is a duplicate for as long as the result is kept.
	ID         []byte
	ContentCRC uint32
	// IDHasWindow is true if the packet has id_window. The result then does not extend the id.
	IDHasWindow bool
	// Origin is set for a mirror's copy with an id: see [OriginOf].
	Origin wire.Place
	Data   []byte
}

// OriginOf returns the origin of a mirror's copy, or the zero Place for any other packet. A command that renews the packet's id needs
// it, because the id may be forgotten by then. With an id that has no origin, the next copy with this id would count as a resend.
func OriginOf(p *wire.Packet) wire.Place {
	return wire.ParsePlace(string(wire.ProvenanceOf(p.Raw).Origin))
}

// These are flags of a result in the log. The state does not store them.
const resultIDHasWindow, resultHasOrigin = 1 << 7, 1 << 6

// Append encodes x for SettleResult.Result.
func (x *WorkerResult) Append(b []byte) []byte {
	b = append(b, x.flags()|resultIDHasWindow*enum.Bit[byte](x.IDHasWindow)|resultHasOrigin*enum.Bit[byte](!x.Origin.IsZero()))
	b = record.AppendBytes(b, x.Kind)
	if len(x.ID) > 0 {
		b = record.AppendBytes(b, x.ID)
		b = binary.LittleEndian.AppendUint32(b, x.ContentCRC)
	}
	if !x.Origin.IsZero() {
		b = record.AppendUvarints(b, x.Origin.Cluster, x.Origin.Seq)
	}
	return append(b, x.Data...)
}

func (x *WorkerResult) flags() (flags byte) {
	if x.Compressed {
		flags |= record.ResultCompressed
	}
	if len(x.ID) > 0 {
		flags |= record.ResultHasID
	}
	return flags
}

var errResultFlags = errors.New("decode result: unknown flags")

// Decode reads what Append wrote. x refers to b.
func (x *WorkerResult) Decode(b []byte) error {
	d := decode.New(b)
	flags := d.Byte()
	*x = WorkerResult{Compressed: flags&record.ResultCompressed != 0, IDHasWindow: flags&resultIDHasWindow != 0, Kind: d.Bytes()}
	if flags&record.ResultHasID != 0 {
		x.ID, x.ContentCRC = d.Bytes(), d.Little32()
	}
	if flags&resultHasOrigin != 0 {
		x.Origin = record.ReadPlace(&d)
	}
	if d.Err() == nil && flags&^(resultIDHasWindow|resultHasOrigin) >= record.ResultRedirect {
		return errResultFlags
	}
	if d.Err() == nil {
		x.Data = d.Rest()
	}
	return d.Err()
}

// storeResult stores a worker's result and extends the packet's id, so that a resend is a duplicate
// for as long as the result exists.
func (m *Machine) storeResult(g *state.Group, r *state.Repo, priority Priority, l *state.Lane, q *SettleResult) error {
	var x WorkerResult
	if err := x.Decode(q.Result); err != nil {
		return err
	}
	until := m.state.LogTimeMs + int64(cmp.Or(g.Cfg.ResultTTL(x.Kind), m.state.Cfg.ResultTTLMs))
	bucket := m.bucketForResult(g.Namespace, until)
	m.keepBucketUntil(bucket, until)
	m.noteResult(r, until)
	in := bucket.ID
	o := record.Outcome{Flags: x.flags(), UntilMs: until, ID: m.state.HashID(x.ID), Data: x.Data}
	if o.ID == 0 {
		o.Flags &^= record.ResultHasID
	}
	m.vbuf = o.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Result(in, g.Cfg.ID, r.ID, q.Seq), m.vbuf)
	before, err := m.seqsBeforeRedrive(g, r, l, priority, q.Seq)
	if err != nil {
		return err
	}
	if len(x.ID) > 0 {
		seq := q.Seq
		if n := len(before); n > 0 && !m.state.Replays(legacy.NoOriginalSeq) {
			seq = before[n-1] // the original sequence, which all groups know
		}
		if !x.IDHasWindow {
			err = m.extendID(r.ID, x.ID, seq, record.FingerprintOf(x.ContentCRC, x.Kind), x.Origin, until)
		}
		if err = cmp.Or(err, m.limitReuse(r, x.ID, seq, until)); err != nil {
			return err
		}
	}
	// Store redirects, so that the result is also found under the packet's earlier sequences.
	m.vbuf = (&record.Outcome{Flags: record.ResultRedirect, UntilMs: until, To: q.Seq}).Append(m.vbuf[:0])
	for _, seq := range before {
		m.eff.set(m.state.Keys.Result(in, g.Cfg.ID, r.ID, seq), m.vbuf)
	}
	return nil
}

// seqsBeforeRedrive lists the earlier sequences of a redriven packet, newest first.
func (m *Machine) seqsBeforeRedrive(g *state.Group, r *state.Repo, l *state.Lane, priority Priority, seq Seq) ([]Seq, error) {
	if l.Redriven[priority] == 0 {
		return nil, nil
	}
	x, err := m.state.LoadRedriven(g, r, priority, seq)
	if err != nil || x == nil {
		return nil, err
	}
	return append([]Seq{x.RedriveOf}, x.EarlierSeqs...), nil
}

// extendID keeps a packet's id until its result expires or its dedup window ends, whichever is
// later. If a newer packet has the same id, the id stays with that packet. An id with its own window is never extended.
func (m *Machine) extendID(repo string, id []byte, seq Seq, f Fingerprint, origin wire.Place, until int64) error {
	windowMs := m.state.DedupWindowMs(repo)
	at, extras := until-windowMs, record.IDExtras{Origin: origin}
	if !m.replayTakesID(at) {
		known, found, err := m.state.FindID(repo, id, m.state.LogTimeMs)
		switch {
		case err != nil:
			return err
		case found && (known.UntilMs != 0 || known.Seq > seq || known.Seq == seq && known.AtMs >= at):
			return nil
		case found:
			if at = max(at, known.AtMs); known.Seq == seq {
				extras, f.Kind = known.IDExtras, known.Kind
			}
		}
	}
	b := m.writeID(repo, id, record.ID{Seq: seq, AtMs: at, CRC: f.Content, Kind: f.Kind, IDExtras: extras})
	if !m.state.Replays(legacy.ResultsTakeIDs) {
		m.keepBucketUntil(b, at+windowMs) // another result has set the later time
	}
	return nil
}
