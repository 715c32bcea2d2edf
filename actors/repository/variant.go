package repository

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/messages/wire"
)

// Whole is all of something in hundredths of a percent.
const Whole = 10_000

// Variant is the part of a group's repositories that goes to workers of its own. Who
// gets a lane is the leader's business, and no promise hangs on it. What a repository's
// packets decide about it is state, so that it outlives a leader: see Machine.matches.
type Variant struct {
	// Name of the workers; empty: the group has no variant.
	Name string
	// Share of the repositories, in hundredths of a percent.
	Share uint64
	// MatchName and MatchValue are metadata: a repository is the variant's from the
	// first packet on that has it. An empty name is in no packet.
	MatchName, MatchValue string
	// MaxFailures among the last settlements, in hundredths of a percent; 0: any number.
	MaxFailures uint64
	// Stopped says why the variant gets nothing any more; empty: it does.
	Stopped string
	// Epoch changes with the name and what is matched: what matched in an earlier one
	// does not count.
	Epoch uint64
	// Run changes with any of the settings: each is another try.
	Run uint64
}

// variantSection begins the variant in a group's settings. It is stored.
const variantSection = 30

// appendVariant adds the variant, if there is or was one.
func (c *GroupConfig) appendVariant(b []byte) []byte {
	v := &c.Variant
	if *v == (Variant{}) {
		return b
	}
	b = appendBytes(append(b, variantSection), v.Name)
	for _, n := range []uint64{v.Share, v.MaxFailures, v.Epoch, v.Run} {
		b = binary.AppendUvarint(b, n)
	}
	return appendBytes(appendBytes(appendBytes(b, v.MatchName), v.MatchValue), v.Stopped)
}

func (c *GroupConfig) decodeVariant(d *decoder) error {
	if !d.more() {
		return nil
	}
	if section := d.byte(); section != variantSection {
		return fmt.Errorf("unknown section %d", section)
	}
	v := &c.Variant
	v.Name = string(d.bytes())
	v.Share, v.MaxFailures, v.Epoch, v.Run = d.uvarint(), d.uvarint(), d.uvarint(), d.uvarint()
	v.MatchName, v.MatchValue, v.Stopped = string(d.bytes()), string(d.bytes()), string(d.bytes())
	return nil
}

// matchesPacket says whether a packet matchesPacket the metadata that makes its repository the variant's.
func (v *Variant) matchesPacket(raw []byte) (found bool) {
	var p wire.Packet
	if p.Parse(raw) != nil {
		return false
	}
	p.EachMetadata(func(name, value []byte) bool {
		if string(name) == v.MatchName {
			found = string(value) == v.MatchValue // the last one counts
		}
		return true
	})
	return found
}

// matchVariants notes the groups whose variant a packet that was accepted asks for.
func (b *repoPublish) matchVariants(raw []byte) {
	for _, g := range b.m.publishGroups.withVariantMatch {
		if !slices.Contains(b.matched, g) && g.cfg.Variant.matchesPacket(raw) {
			b.matched = append(b.matched, g)
		}
	}
}

// markMatchedLanes has the lanes of those groups remember it.
func (b *repoPublish) markMatchedLanes() error {
	for _, g := range b.matched {
		l, err := b.m.loadLane(g, b.r)
		if err != nil {
			return err
		}
		if l.matchedEpoch == g.cfg.Variant.Epoch {
			continue
		}
		l.matchedEpoch, l.dirty = g.cfg.Variant.Epoch, true
		for rank, at := range l.readyIndexMs { // it keeps its place, and is another one's now
			if at != 0 {
				b.m.emitLaneEvent(g, b.r, l, Rank(rank), at)
			}
		}
	}
	return nil
}

// Matched says whether a packet of the repository asked for the group's variant.
func (m *Machine) Matched(id GroupID, repo []byte) (bool, error) {
	g := m.group(id)
	if g == nil {
		return false, nil
	}
	r, err := m.loadRepo(repo)
	if err != nil {
		return false, err
	}
	defer m.repos.trim()
	l, err := m.loadLane(g, r)
	return err == nil && l.matchesVariant(g), err
}

// matchesVariant says whether a packet of the lane has asked for what the group's variant is
// now.
func (l *lane) matchesVariant(g *group) bool {
	return l.matchedEpoch != 0 && l.matchedEpoch == g.cfg.Variant.Epoch
}
