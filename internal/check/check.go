// Package check collects the faults of a configuration, so that its user sees all of them at once.
package check

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"
)

// Faults is a list of errors. It may contain nil.
type Faults []error

// AddIf adds a fault if bad is true.
func (f *Faults) AddIf(bad bool, format string, args ...any) {
	if bad {
		*f = append(*f, fmt.Errorf(format, args...))
	}
}

// Need adds a fault unless ok is true.
func (f *Faults) Need(ok bool, format string, args ...any) { f.AddIf(!ok, format, args...) }

// Positive returns an error that lists all values that are zero or negative, sorted by name.
func Positive(values map[string]int) error {
	var faults Faults
	for _, name := range slices.Sorted(maps.Keys(values)) {
		faults.Need(values[name] > 0, "%s: %d, must be positive", name, values[name])
	}
	return errors.Join(faults...)
}

// MaxZones is the maximum number of zones in a list. MaxZoneBytes is the maximum length of a zone's name.
const (
	MaxZones     = 64
	MaxZoneBytes = 64
)

// Zones returns the first fault in a list of preferred or drained zones.
func Zones(what string, zones []string) error {
	if len(zones) > MaxZones {
		return fmt.Errorf("%d %s zones: want at most %d", len(zones), what, MaxZones)
	}
	for i, zone := range zones {
		switch {
		case zone == "" || len(zone) > MaxZoneBytes || !utf8.ValidString(zone):
			return fmt.Errorf("name of a %s zone: want 1 to %d bytes of UTF-8, as in --zone", what, MaxZoneBytes)
		case slices.Contains(zones[:i], zone):
			return fmt.Errorf("zone %q is %s twice: name each zone once", zone, what)
		}
	}
	return nil
}
