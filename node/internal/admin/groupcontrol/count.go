package groupcontrol

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/partition"
)

// count is the state of a group in all partitions at one moment. Its encoding is the mark that users
// pass back to purge, so no node has to remember a count.
type count struct {
	group     repository.GroupID
	packets   uint64
	counting  bool
	positions []position // of the partitions that were live, in the order of their ids
	keepMs    uint64     // not part of the mark
}

// position is a partition's applied index and log time.
type position struct {
	index  uint64
	timeMs int64
}

// layout returns the partitions at the time of the count. initial is the number with which the cluster was created.
func (c *count) layout(initial int) partition.Layout {
	return partition.Layout{Initial: initial, Splits: len(c.positions) - initial}
}

// positionOf returns the position of a partition that was live at the count, or was created later. A child's log continues its
// parent's, so the parent's position is valid in both children.
func (c *count) positionOf(p partition.ID, initial int) position {
	l := c.layout(initial)
	return c.positions[p.AncestorIn(l)-l.NextParent()]
}

// isAfter reports whether c is ahead of other in any partition, or has seen more splits.
func (c *count) isAfter(other *count, initial int) bool {
	if len(c.positions) > len(other.positions) {
		return true
	}
	for p := range other.layout(initial).Live() {
		if x, y := c.positionOf(p, initial), other.positionOf(p, initial); x.index > y.index || x.timeMs > y.timeMs {
			return true
		}
	}
	return false
}

// latestMs returns the latest log time of any partition.
func (c *count) latestMs() (ms int64) {
	for _, x := range c.positions {
		ms = max(ms, x.timeMs)
	}
	return ms
}

const (
	// markVersion is the first byte of a mark. It also keeps the text from starting with a dash.
	markVersion = 1
	// maxMarkChars is more than the mark of 1,024 partitions needs.
	maxMarkChars = 32 << 10
)

// encode returns the mark: in base64, the version, then as varints the group, the packets, counting,
// and each partition's index and time, then a checksum. Times are differences to the previous
// partition's. The checksum includes the cluster's id.
func (c *count) encode(cluster string) string {
	b := binary.AppendUvarint([]byte{markVersion}, uint64(c.group))
	b = append(binary.AppendUvarint(b, c.packets), 0)
	if c.counting {
		b[len(b)-1] = 1
	}
	previous := int64(0)
	for _, x := range c.positions {
		b = binary.AppendVarint(binary.AppendUvarint(b, x.index), x.timeMs-previous)
		previous = x.timeMs
	}
	sum := crc32.Update(crc32.ChecksumIEEE([]byte(cluster)), crc32.IEEETable, b)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, sum))
}

// decodeCount is the inverse of encode. ok is false for any text that encode does not return.
func decodeCount(mark, cluster string) (c *count, ok bool) {
	if len(mark) > maxMarkChars {
		return nil, false
	}
	b, err := base64.RawURLEncoding.DecodeString(mark)
	if err != nil || len(b) <= crc32.Size {
		return nil, false
	}
	b = b[1 : len(b)-crc32.Size]
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[min(max(n, 1), len(b)):]
		return v
	}
	c = &count{group: repository.GroupID(next()), packets: next(), counting: next() == 1}
	for timeMs := int64(0); len(b) > 0; {
		index, zigzag := next(), next()
		if timeMs += int64(zigzag>>1) ^ -int64(zigzag&1); timeMs < 0 {
			return nil, false
		}
		c.positions = append(c.positions, position{index, timeMs})
	}
	return c, c.encode(cluster) == mark // checks the version, the varints and the checksum
}
