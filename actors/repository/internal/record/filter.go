package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/filter"
)

// The tags of the filter and of the pause in a group's settings. The numbers are stored.
const (
	filterSection = 13
	pausedSection = 14
)

func (c *GroupConfig) appendFilterAndPause(b []byte) []byte {
	if !c.Filter.IsZero() {
		b = appendPatterns(appendPatterns(append(b, filterSection), c.Filter.Repos), c.Filter.Kinds)
	}
	if c.Paused {
		b = append(b, pausedSection)
	}
	return b
}

func (c *GroupConfig) decodeFilterAndPause(d *decode.Decoder) {
	if d.Tag(filterSection) {
		c.Filter = filter.Filter{Repos: readPatterns(d), Kinds: readPatterns(d)}
	}
	c.Paused = d.Tag(pausedSection)
}

func appendPatterns(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, pattern := range list {
		b = AppendBytes(b, pattern)
	}
	return b
}

func readPatterns(d *decode.Decoder) (list []string) {
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		list = append(list, string(d.Bytes()))
	}
	return list
}
