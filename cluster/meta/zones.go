package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/check"
)

// ZonesAccessName is the name of the access record that holds the ZoneSettings. Apply does not read it.
const ZonesAccessName = ClusterAccessPrefix + "setting zones"

// ZoneSettings selects the zones that should host the leaders. A listed zone need not have a node.
type ZoneSettings struct {
	// Preferred lists the preferred zones, best first.
	Preferred []string
	// Drained lists the drained zones. Such a zone leads a group only if no other zone can, even if the zone is also preferred.
	Drained []string
}

// IsZero reports whether no zone is preferred or drained.
func (z ZoneSettings) IsZero() bool { return len(z.Preferred)+len(z.Drained) == 0 }

// Rank returns a zone's rank for hosting leaders; lower is better. Preferred zones come first, unlisted zones
// share the next rank, and drained zones come last.
func (z ZoneSettings) Rank(zone string) int {
	rank := slices.Index(z.Preferred, zone)
	if rank < 0 {
		rank = len(z.Preferred)
	}
	if slices.Contains(z.Drained, zone) {
		rank += len(z.Preferred) + 1
	}
	return rank
}

// Validate returns an error that wraps ErrInvalid if a list is too long, or has a bad or repeated name.
func (z ZoneSettings) Validate() error {
	if err := errors.Join(check.Zones("preferred", z.Preferred), check.Zones("drained", z.Drained)); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// encode returns the data for the access record. If z is zero, it returns no data, so that the record is deleted.
func (z ZoneSettings) encode() []byte {
	if z.IsZero() {
		return nil
	}
	b := []byte{version1}
	for _, zones := range [][]string{z.Preferred, z.Drained} {
		b = append(b, byte(len(zones)))
		for _, zone := range zones {
			b = appendName(b, zone)
		}
	}
	return b
}

// Zones returns a copy of the zone settings. An unreadable record is treated as missing. Bytes after the lists are
// ignored, so that a later build can add to the record.
func (v *View) Zones() (z ZoneSettings) {
	r := v.Access.Named(ZonesAccessName)
	if r == nil {
		return z
	}
	d := newDecoder(r.Data)
	for _, zones := range []*[]string{&z.Preferred, &z.Drained} {
		for n := d.Byte(); n > 0 && d.Err() == nil; n-- {
			*zones = append(*zones, d.name())
		}
	}
	if d.Err() != nil || z.Validate() != nil {
		return ZoneSettings{}
	}
	return z
}

// PutZones returns a command that replaces the view's zone settings with z.
func (v *View) PutZones(z ZoneSettings) PutAccess {
	p := PutAccess{Name: ZonesAccessName, Data: z.encode()}
	if r := v.Access.Named(ZonesAccessName); r != nil {
		p.ID, p.Version = r.ID, r.Version
	}
	return p
}

// ChangeZones applies the edit function to the zone settings and stores the result. After a concurrent change it retries with
// the new settings. It returns ErrInvalid if the settings are invalid.
func (c *Calls) ChangeZones(ctx context.Context, edit func(*ZoneSettings)) error {
	for {
		v := c.store.View()
		z := v.Zones()
		edit(&z)
		if err := z.Validate(); err != nil {
			return err
		}
		// Propose the edit even if it appears to change nothing, because this node's view may be outdated.
		if _, err := c.PutAccess(ctx, v.PutZones(z)); !errors.Is(err, ErrAccessChanged) {
			return err
		}
		c.store.Await(ctx, func(now *View) bool { return now.Access.Revision != v.Access.Revision })
		if ctx.Err() != nil {
			return fmt.Errorf("change the zones' settings: %w", ctx.Err())
		}
	}
}

// CriticalZone takes the zone of each voter of a group. It returns a zone whose loss would leave the group without a
// majority. ok is false if the group survives the loss of any one zone.
func CriticalZone(zones []string) (zone string, ok bool) {
	voters := map[string]int{}
	for _, z := range zones {
		if voters[z]++; 2*voters[z] >= len(zones) {
			return z, true
		}
	}
	return "", false
}
