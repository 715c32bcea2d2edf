package record

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Bucket is an interval of log time whose packet ids and results are dropped together.
type Bucket struct {
	ID             uint32
	StartMs, EndMs int64
	UntilMs        int64 // when its last result expires; in a shared bucket, its last record
	ClassMs        int64 // of a shared bucket; 0: the bucket belongs to the default namespace
	// Timed marks a shared bucket that holds only ids with their own window, and finished repositories. No waiting packet
	// extends these records. The default namespace uses such buckets too.
	Timed bool
}

// IsShared reports whether the bucket serves several namespaces.
func (b *Bucket) IsShared() bool { return b.ClassMs != 0 }

// AppendShared encodes a shared bucket. The default namespace's buckets are encoded by Stats.Append instead.
func (b *Bucket) AppendShared(v []byte) []byte {
	v = AppendUvarints(append(v, Version1), uint64(b.ClassMs), uint64(b.StartMs), uint64(b.EndMs), uint64(b.UntilMs))
	if b.Timed {
		v = append(v, 1)
	}
	return v
}

// DecodeShared decodes a shared bucket, and reports whether v is valid.
func (b *Bucket) DecodeShared(v []byte) bool {
	d := decode.New(v)
	version := d.Byte()
	b.ClassMs, b.StartMs, b.EndMs, b.UntilMs = int64(d.Uvarint()), int64(d.Uvarint()), int64(d.Uvarint()), int64(d.Uvarint())
	b.Timed = d.Tag(1)
	return d.Err() == nil && version == Version1 && b.ClassMs > 0
}

// ID is a stored packet id. Its dedup window starts at the log time AtMs.
type ID struct {
	Seq  Seq
	AtMs int64
	CRC  uint32
	Kind uint32 // as in Fingerprint
	IDExtras
}

// idVersionWithKind is the version byte of an id's record in which the hash of the kind follows the checksum.
const idVersionWithKind = 2

// Fingerprint returns the fingerprint of the packet that has the id.
func (x *ID) Fingerprint() Fingerprint { return Fingerprint{x.CRC, x.Kind} }

// IDExtras are optional fields of a stored packet id. They are zero for most ids.
type IDExtras struct {
	Origin        wire.Place // the source cluster and sequence, if a mirror copied the packet
	ByContent     bool
	ResultUntilMs int64 // the earliest expiry time of the packet's results, or 0; set only if ByContent is true
	UntilMs       int64 // the end of the packet's own id window, which nothing extends, or 0

	Group string // in the record of a wide FIFO queue: the repository's name after the queue's prefix
}

// ExpiryMs returns the end of the id's own window, or else of the given dedup window.
func (x *ID) ExpiryMs(dedupWindowMs int64) int64 { return cmp.Or(x.UntilMs, x.AtMs+dedupWindowMs) }

// Append appends the encoding to b.
func (x ID) Append(b []byte) []byte {
	start := len(b)
	b = binary.AppendUvarint(append(b, Version1), uint64(x.Seq))
	b = binary.LittleEndian.AppendUint32(binary.AppendUvarint(b, uint64(x.AtMs)), x.CRC)
	if x.Kind != 0 {
		b[start] = idVersionWithKind
		b = binary.AppendUvarint(b, uint64(x.Kind))
	}
	if x.IDExtras == (IDExtras{}) {
		return b
	}
	b = AppendUvarints(b, x.Origin.Cluster, x.Origin.Seq, uint64(enum.Bit[int](x.ByContent)), uint64(x.ResultUntilMs))
	if x.UntilMs != 0 {
		b = binary.AppendUvarint(b, uint64(x.UntilMs))
	}
	if x.Group != "" {
		b = AppendBytes(b, x.Group)
	}
	return b
}

// Decode reads what Append wrote.
func (x *ID) Decode(b []byte) error {
	d := decode.New(b)
	version := d.Byte()
	*x = ID{Seq: Seq(d.Uvarint()), AtMs: int64(d.Uvarint()), CRC: d.Little32()}
	if version == idVersionWithKind {
		x.Kind = uint32(d.Uvarint())
	}
	if d.More() {
		x.IDExtras = IDExtras{Origin: ReadPlace(&d), ByContent: d.Uvarint() != 0, ResultUntilMs: int64(d.Uvarint())}
	}
	if d.More() {
		x.UntilMs = int64(d.Uvarint())
	}
	if d.More() {
		x.Group = string(d.Bytes())
	}
	if d.Err() != nil || version != Version1 && x.Kind == 0 {
		return fmt.Errorf("dedup id, version %d: %v", version, d.Err()) //nolint:errorlint // the error may be nil
	}
	return nil
}

// ReadPlace reads a reference to a packet: a cluster and a sequence.
func ReadPlace(d *decode.Decoder) wire.Place {
	return wire.Place{Cluster: d.Uvarint(), Seq: d.Uvarint()}
}

// IDCarry is the progress of moving the ids of waiting packets out of an expired bucket.
type IDCarry struct {
	Repos uint64 // how many repositories have waiting ids
	// Bucket and EndMs identify the bucket. A bucket gets a later EndMs when it accepts new ids again.
	Bucket uint32
	EndMs  int64
	Next   []byte // the key at which to continue, after the bucket's number
}

// Append appends the encoding to b.
func (c *IDCarry) Append(b []byte) []byte {
	return AppendBytes(AppendUvarints(append(b, Version1), c.Repos, uint64(c.Bucket), uint64(c.EndMs)), c.Next)
}

// Decode reads what Append wrote.
func (c *IDCarry) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	*c = IDCarry{d.Uvarint(), uint32(d.Uvarint()), int64(d.Uvarint()), bytes.Clone(d.Bytes())}
	return d.Err()
}

// IsAt reports whether b is the bucket whose ids are being moved.
func (c *IDCarry) IsAt(b *Bucket) bool { return c.Bucket == b.ID && c.EndMs == b.EndMs }
