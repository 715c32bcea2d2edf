package record

import (
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/storage"
)

// detachedVersion starts the values of TableDetached and TableDetachedRange.
const detachedVersion = 1

// Detached returns the key of a detached entry's place.
func (k *Keys) Detached(index uint64) []byte {
	return k.keepKeyBuf(AppendU64(k.Table(TableDetached), index))
}

// DetachedRange returns the key of the range of detached entries that starts at first.
func (k *Keys) DetachedRange(first uint64) []byte {
	return k.keepKeyBuf(AppendU64(k.Table(TableDetachedRange), first))
}

// AppendPlace encodes the place of a detached entry.
func AppendPlace(b []byte, p storage.EntryPlace) []byte {
	return AppendUvarints(AppendU64(append(b, detachedVersion), p.Nonce), uint32(p.Segment), p.Offset, p.Size)
}

// DecodePlace decodes what AppendPlace has encoded.
func DecodePlace(v []byte) (p storage.EntryPlace, err error) {
	d := decode.New(v)
	d.Version(detachedVersion)
	p.Nonce, p.Segment, p.Offset, p.Size = d.Uint64(), storage.SegmentNumber(d.Uvarint()), uint32(d.Uvarint()), uint32(d.Uvarint())
	return p, d.Err()
}

// AppendDetachedRange encodes a range of detached entries.
func AppendDetachedRange(b []byte, x storage.DetachedRange) []byte {
	return AppendUvarints(append(b, detachedVersion), uint64(x.Segment), x.First, x.Last)
}

// DecodeDetachedRange decodes what AppendDetachedRange has encoded.
func DecodeDetachedRange(v []byte) (x storage.DetachedRange, err error) {
	d := decode.New(v)
	d.Version(detachedVersion)
	if x.Segment, x.First, x.Last = storage.SegmentNumber(d.Uvarint()), d.Uvarint(), d.Uvarint(); x.First > x.Last {
		d.Fail()
	}
	return x, d.Err()
}
