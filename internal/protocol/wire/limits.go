package wire

import (
	"github.com/waystation/waystation/internal/check"
)

// RecoveryIndexGap is added to the last index of a recovered or restored partition. No partition uses that many
// indexes, so a lease token from before is never issued again.
const RecoveryIndexGap = 1 << 40

// Limits are the size limits for packets and frames. Sizes are in bytes.
type Limits struct {
	// Content, RepoID, PacketID, Producer and Kind bound one packet's fields.
	Content, RepoID, PacketID, Producer, Kind int
	// MetadataPairs is a count; MetadataBytes sums keys and values.
	MetadataPairs, MetadataBytes int
	// Overhead limits a packet's size without its content. It includes unknown and overwritten
	// fields, because they are stored with the packet.
	Overhead int
	// FrameBytes and FramePackets bound a frame of more than one packet.
	FrameBytes, FramePackets int
}

// DefaultLimits returns the limits of the public API, such as 8 MiB of content per packet.
// Packet.Validate and Limits.WalkFrame enforce them.
func DefaultLimits() Limits {
	return Limits{
		Content:       8 << 20,
		RepoID:        512,
		PacketID:      256,
		Producer:      128,
		Kind:          64,
		MetadataPairs: 64,
		MetadataBytes: 16 << 10,
		Overhead:      64 << 10,
		FrameBytes:    4 << 20,
		FramePackets:  1024,
	}
}

// Validate returns an error for each limit that is not positive, joined.
func (l *Limits) Validate() error {
	return check.Positive(map[string]int{
		"content limit":        l.Content,
		"repo id limit":        l.RepoID,
		"packet id limit":      l.PacketID,
		"producer limit":       l.Producer,
		"kind limit":           l.Kind,
		"metadata pairs limit": l.MetadataPairs,
		"metadata bytes limit": l.MetadataBytes,
		"overhead limit":       l.Overhead,
		"frame bytes limit":    l.FrameBytes,
		"frame packets limit":  l.FramePackets,
	})
}

// MessageBytes returns the size of the largest valid message: a full frame, or one packet of
// maximum size. Set the transport's limit somewhat higher, so that a slightly oversized packet gets
// an error that names its field.
func (l *Limits) MessageBytes() int {
	const lengths = 16
	return max(l.FrameBytes, l.Content+l.Overhead+lengths)
}
