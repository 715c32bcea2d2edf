package record

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// ManifestRun names a range of packets that a raft entry has published. Each entry's ranges are stored in one record, so that its payloads
// can be copied from the log without a scan.
type ManifestRun struct {
	Repo        []byte
	Priority    Priority
	First, Last Seq
}

// AppendManifest adds a run to an encoded manifest.
func AppendManifest(b []byte, repo string, priority Priority, x *Run) []byte {
	b = binary.AppendUvarint(append(AppendBytes(b, repo), byte(priority)), uint64(x.First()))
	return binary.AppendUvarint(b, uint64(x.Last()-x.First()))
}

// Decode reads the next run of a manifest, and reports whether it is valid.
func (x *ManifestRun) Decode(d *decode.Decoder) bool {
	x.Repo, x.Priority, x.First = d.Bytes(), Priority(d.Byte()), Seq(d.Uvarint())
	x.Last = x.First + Seq(d.Uvarint())
	return d.Err() == nil && x.Priority < Priorities
}

// AppendSpill encodes a spill record, which holds a part of an entry and the offset at which this part starts.
func AppendSpill(b []byte, offset uint32, data []byte) []byte {
	return append(AppendU32(b, offset), data...)
}

// PayloadIn returns a payload within a spill record; ok is false if the record does not contain it.
func PayloadIn(record []byte, ref Ref) (data []byte, ok bool) {
	if data, ok = BytesIn(record, ref); !ok || isBlanked(data, ref) {
		return nil, false
	}
	return data, true
}

// BytesIn returns a payload's bytes in a spill record, even if an erase has zeroed them. ok is false if the record lacks the payload.
func BytesIn(record []byte, ref Ref) (data []byte, ok bool) {
	if len(record) < 4 {
		return nil, false
	}
	start := binary.BigEndian.Uint32(record)
	if ref.Offset < start || uint64(ref.Offset-start)+uint64(ref.Length) > uint64(len(record)-4) {
		return nil, false
	}
	at := 4 + ref.Offset - start
	return record[at : at+ref.Length], true
}

// BlankGaps zeroes the bytes of a spill record that belong to none of the packets.
func BlankGaps(record []byte, packets []RunPacket) {
	if len(record) < 4 {
		return
	}
	start, data := int(binary.BigEndian.Uint32(record)), record[4:]
	position := func(offset uint32) int { return min(max(int(offset)-start, 0), len(data)) }
	from := 0
	for i := range packets {
		it := &packets[i]
		clear(data[from:max(from, position(it.Offset))])
		from = position(it.Offset + it.Length)
	}
	clear(data[from:])
}

// isBlanked reports whether a payload was overwritten with zeros by an erase. Such a payload must count as deleted. Otherwise a reader that
// still has its Ref would see a wrong checksum, and report the replica as damaged.
func isBlanked(data []byte, ref Ref) bool {
	return len(data) > 0 && !slices.ContainsFunc(data, func(b byte) bool { return b != 0 }) &&
		crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) != ref.CRC
}
