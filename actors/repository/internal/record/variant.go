package record

import (
	"fmt"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// HundredPercent is 100 % in hundredths of a percent.
const HundredPercent = 10_000

// Variant sends a share of a group's repositories to separate workers. The leader decides which worker gets a
// lane, and no delivery guarantee depends on that. Only one fact is replicated: whether a lane has matched
// the variant's metadata. That fact therefore survives a change of leader: see state.Lane.MatchesVariant.
type Variant struct {
	// Name is the variant name that the workers announce; empty: the group has no variant.
	Name string
	// Share of the repositories, in hundredths of a percent.
	Share uint64
	// MatchName and MatchValue are a metadata pair. A repository belongs to the variant from its
	// first packet with that pair on. An empty name matches nothing.
	MatchName, MatchValue string
	// MaxFailures is the allowed share of failures among recent settlements, in hundredths of a
	// percent; 0: no limit.
	MaxFailures uint64
	// Stopped is the reason why the variant gets no more repositories; empty: it is active.
	Stopped string
	// Epoch changes with the name or the metadata pair. Matches from an earlier epoch do not count.
	Epoch uint64
	// Run changes with any setting, which starts a new trial of the variant.
	Run uint64
}

// variantSection tags the variant in a group's settings. The number is stored.
const variantSection = 30

// appendVariant encodes the variant, if the group has or had one.
func (c *GroupConfig) appendVariant(b []byte) []byte {
	v := &c.Variant
	if *v == (Variant{}) {
		return b
	}
	b = AppendBytes(append(b, variantSection), v.Name)
	b = AppendUvarints(b, v.Share, v.MaxFailures, v.Epoch, v.Run)
	return AppendBytes(AppendBytes(AppendBytes(b, v.MatchName), v.MatchValue), v.Stopped)
}

func (c *GroupConfig) decodeVariant(d *decode.Decoder) error {
	if !d.More() {
		return nil
	}
	if section := d.Byte(); section != variantSection {
		return fmt.Errorf("unknown section %d", section)
	}
	v := &c.Variant
	v.Name = string(d.Bytes())
	v.Share, v.MaxFailures, v.Epoch, v.Run = d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint()
	v.MatchName, v.MatchValue, v.Stopped = string(d.Bytes()), string(d.Bytes()), string(d.Bytes())
	return nil
}

// MatchesPacket reports whether a payload has the variant's metadata pair. If anyCase is set, the metadata name may differ in letter case.
func (v *Variant) MatchesPacket(raw []byte, anyCase bool) bool {
	var p wire.Packet
	if p.Parse(raw) != nil {
		return false
	}
	value, found := metadataValue(&p, v.MatchName, anyCase)
	return found && string(value) == v.MatchValue
}
