package record

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Newest holds a group's settings for superseding: of the packets with the same NewestBy value, only the newest is delivered.
type Newest struct {
	NewestBy       string // "repo", "kind" or "meta:NAME"; empty: no packet is superseded
	DebounceMs     uint64
	DebounceMaxMs  uint64 // the maximum total debounce delay; 0 means unlimited
	StopSuperseded bool
}

// newestSection tags Newest in a group's settings. The number is stored on disk, so it must not change.
const newestSection = 15

func (x *Newest) appendNewest(b []byte) []byte {
	if *x == (Newest{}) {
		return b
	}
	b = AppendBytes(append(b, newestSection), x.NewestBy)
	return AppendUvarints(b, x.DebounceMs, x.DebounceMaxMs, uint64(enum.Bit[int](x.StopSuperseded)))
}

func (x *Newest) decodeNewest(d *decode.Decoder) {
	if d.Tag(newestSection) {
		*x = Newest{string(d.Bytes()), d.Uvarint(), d.Uvarint(), d.Uvarint() != 0}
	}
}

// ValueHash identifies the value by which packets are compared. The hash includes NewestBy, so that values
// from different settings never match.
type ValueHash [16]byte

// ValueOf returns the hash of the packet's field that NewestBy selects. ok is false if the field is missing or
// empty. If anyCase is set, a metadata name may differ in letter case.
func (x *Newest) ValueOf(p *wire.Packet, anyCase bool) (hash ValueHash, ok bool) {
	var value []byte
	if name, isMeta := strings.CutPrefix(x.NewestBy, "meta:"); isMeta {
		value, _ = metadataValue(p, name, anyCase)
	} else if x.NewestBy == "kind" {
		value = p.Kind
	}
	if len(value) == 0 && x.NewestBy != "repo" {
		return hash, false
	}
	var buf [128]byte
	sum := sha256.Sum256(append(AppendBytes(buf[:0], x.NewestBy), value...))
	return ValueHash(sum[:len(hash)]), true
}

// metadataValue returns the packet's last metadata value with the given name. If there is no exact match and
// anyCase is set, it ignores letter case, because HTTP headers arrive in lower case.
func metadataValue(p *wire.Packet, name string, anyCase bool) (value []byte, found bool) {
	exact := false
	p.EachMetadata(func(k, v []byte) bool {
		if same := string(k) == name; same || anyCase && !exact && equalFoldASCII(k, name) {
			value, found, exact = v, true, same
		}
		return true
	})
	return value, found
}

// equalFoldASCII compares two texts, ignoring ASCII case. It avoids the Unicode tables, because they may differ between replicas' builds.
func equalFoldASCII(a []byte, b string) bool {
	return slices.EqualFunc(a, []byte(b), func(x, y byte) bool {
		const lower = 'a' - 'A'
		return x == y || x^y == lower && 'a' <= x|lower && x|lower <= 'z'
	})
}

// DebouncedUntil returns the log time at which a packet's debounce ends, or 0 if the packet is not debounced.
func (x *Newest) DebouncedUntil(acceptedMs int64, v *Valued) int64 {
	if x.DebounceMs == 0 {
		return 0
	}
	if x.DebounceMaxMs == 0 {
		return acceptedMs + int64(x.DebounceMs)
	}
	return min(acceptedMs+int64(x.DebounceMs), v.SinceMs+int64(x.DebounceMaxMs))
}

// Valued is the record of a waiting packet that has a value in the field that the group's NewestBy selects.
type Valued struct {
	Priority Priority // Priority and Seq are stored in the record's key
	Seq      Seq

	Hash     ValueHash // zero if the packet has no value after a change of NewestBy; the record then only preserves Replaces
	Replaces uint64    // the number of packets that this packet has superseded, directly or indirectly
	Oldest   Seq       // the oldest superseded packet, or Seq if there is none; that packet's metadata is stored
	SinceMs  int64     // the log time from which Newest.DebounceMaxMs is measured
	ValuedExtras
}

// ValuedExtras are optional facts that help to decide which of two packets with the same value is newer. They are zero for most packets.
type ValuedExtras struct {
	Age   wire.Place // the packet from which this packet inherits its age; zero if this packet was sent directly
	TTLMs uint64
	// PeerPriority and PeerSeq name an earlier packet with the same value, if it is unknown which of the two is newer.
	PeerPriority Priority
	PeerSeq      Seq
	DueMs        int64 // the log time at which the packet's delay ends, or 0 once it is due
}

// HasValue reports whether the packet has the NewestBy field. Without it, the packet is neither superseded nor debounced.
func (v *Valued) HasValue() bool { return v.Hash != ValueHash{} }

// Outdates reports whether v is certainly newer than w. A packet that a settlement or a mirror published is as old as the packet that it
// stems from. The order is unknown if both stem from the same packet, or from packets of different clusters.
func (v *Valued) Outdates(w *Valued) bool {
	if v.Seq > w.Seq && v.Age.IsZero() || w.Seq > v.Seq && w.Age.IsZero() {
		return v.Seq > w.Seq // a packet that was sent directly is newer than all packets with a lower sequence
	}
	a, b := cmp.Or(v.Age, wire.Place{Seq: uint64(v.Seq)}), cmp.Or(w.Age, wire.Place{Seq: uint64(w.Seq)})
	return a.Follows(b)
}

// Append appends the encoding to b.
func (v *Valued) Append(b []byte) []byte {
	b = AppendUvarints(append(append(b, Version1), v.Hash[:]...), v.Replaces, uint64(v.Oldest), uint64(v.SinceMs))
	if v.ValuedExtras == (ValuedExtras{}) {
		return b
	}
	b = AppendUvarints(b, v.Age.Cluster, v.Age.Seq, v.TTLMs, uint64(v.PeerPriority), uint64(v.PeerSeq))
	if v.DueMs != 0 {
		b = AppendUvarints(b, uint64(v.DueMs))
	}
	return b
}

// Decode reads what Append wrote.
func (v *Valued) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	copy(v.Hash[:], d.Take(uint64(len(v.Hash))))
	v.Replaces, v.Oldest, v.SinceMs = d.Uvarint(), Seq(d.Uvarint()), int64(d.Uvarint())
	if d.More() {
		v.ValuedExtras = ValuedExtras{ReadPlace(&d), d.Uvarint(), Priority(d.Byte()), Seq(d.Uvarint()), 0}
	}
	if d.More() {
		v.DueMs = int64(d.Uvarint())
	}
	if v.PeerPriority >= Priorities {
		d.Fail()
	}
	return d.Err()
}

// AppendPlace encodes v's priority and sequence, for the record that points to the newest packet with v's value.
func (v *Valued) AppendPlace(b []byte) []byte {
	return AppendUvarints(append(b, byte(v.Priority)), v.Seq)
}

// DecodePlace decodes a record written by AppendPlace.
func (v *Valued) DecodePlace(b []byte) error {
	d := decode.New(b)
	if v.Priority, v.Seq = Priority(d.Byte()), Seq(d.Uvarint()); v.Priority >= Priorities {
		d.Fail()
	}
	return d.Err()
}

// Metadata is a packet's encoded metadata: alternating keys and values, each with a length prefix.
type Metadata []byte

// idPrefix precedes the hash of the packet's id. It cannot be mistaken for a metadata key, because keys are valid UTF-8.
const idPrefix = "\x01\xff"

// AppendMetadata encodes a packet's metadata. If withID is set, the hash of the packet's id comes first.
func AppendMetadata(b []byte, p *wire.Packet, withID bool) []byte {
	if withID && len(p.ID) > 0 && p.MetadataPairs > 0 {
		b = AppendUvarints(append(b, idPrefix...), uint64(HashID(p.ID)))
	}
	p.EachMetadata(func(k, v []byte) bool {
		b = AppendBytes(AppendBytes(b, k), v)
		return true
	})
	return b
}

// Decode validates and copies a record written by AppendMetadata.
func (x *Metadata) Decode(b []byte) error {
	*x = bytes.Clone(b)
	return x.Each(func(_, _ []byte) {})
}

// ID returns the hash of the packet's id, or 0.
func (x *Metadata) ID() IDHash {
	id, _ := x.split()
	return id
}

func (x *Metadata) split() (id IDHash, pairs decode.Decoder) {
	rest, found := bytes.CutPrefix(*x, []byte(idPrefix))
	if pairs = decode.New(rest); found {
		id = IDHash(pairs.Uvarint())
	}
	return id, pairs
}

// Each visits the key-value pairs in the order in which they were sent.
func (x *Metadata) Each(visit func(k, v []byte)) error {
	_, d := x.split()
	for d.More() {
		if k, v := d.Bytes(), d.Bytes(); d.Err() == nil {
			visit(k, v)
		}
	}
	return d.Err()
}
