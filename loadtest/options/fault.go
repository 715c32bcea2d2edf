package options

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FaultKind is a kind of fault.
type FaultKind string

// The faults.
const (
	// Kill kills a node's process and restarts it with the same data and addresses.
	Kill FaultKind = "kill"
	// Pause suspends a node's process and resumes it later.
	Pause FaultKind = "pause"
	// Partition cuts a node off the others, in both directions or in one.
	Partition FaultKind = "partition"
	// PowerLoss kills all nodes at once and discards their unsynced data.
	PowerLoss FaultKind = "powerloss"
	// SiteLoss kills or cuts off all nodes of one site. Each repetition affects the next site.
	SiteLoss FaultKind = "site"
	// LinkCut cuts the link between two sites. Each repetition affects the next link.
	LinkCut FaultKind = "link"
)

// Fault is injected periodically during the load.
type Fault struct {
	Kind FaultKind
	// Every is the time between two faults, and before the first.
	Every time.Duration
	// For is the fault's length. For a kill, it is how long the node stays down.
	For time.Duration

	// The field By selects how a site is lost: "kill" or "cut". If it is empty, the test uses both methods in turn.
	By string
	// OneWay cuts only one direction of a link at a time.
	OneWay bool
	// If Only is set, the fault affects just the site or link with this name. Otherwise it affects all sites or links.
	Only string
	// Times, if set, is how often each variant of the fault (such as kill or cut) hits each site or link. The load lasts until the last fault ends.
	Times int
}

// HitsSites reports whether the fault is about sites rather than single nodes.
func (f *Fault) HitsSites() bool { return f.Kind == SiteLoss || f.Kind == LinkCut }

// defaultLengths maps every kind of fault to its default duration. The parameter "for=" overrides the default.
var defaultLengths = map[FaultKind]time.Duration{
	Kill: 0, Pause: time.Second, Partition: 3 * time.Second, PowerLoss: 0, SiteLoss: 5 * time.Second, LinkCut: 5 * time.Second,
}

// ParseFaults parses "kill:every=5s,pause:every=7s,for=2s". A parameter without a fault name
// belongs to the preceding fault.
func ParseFaults(s string) ([]Fault, error) {
	var faults []Fault
	for part := range strings.SplitSeq(s, ",") {
		name, param, named := strings.Cut(part, ":")
		if !named {
			if !strings.Contains(part, "=") {
				return nil, fmt.Errorf("fault %q: needs every=, such as kill:every=5s", part)
			}
			if len(faults) == 0 {
				return nil, fmt.Errorf("fault %q: needs a name, such as kill:every=5s", part)
			}
			param = part
		} else {
			kind := FaultKind(name)
			if _, known := defaultLengths[kind]; !known {
				return nil, fmt.Errorf("fault %q: must be kill, pause, partition, powerloss, site or link", name)
			}
			faults = append(faults, Fault{Kind: kind})
		}
		if err := faults[len(faults)-1].set(param); err != nil {
			return nil, err
		}
	}
	for i := range faults {
		if err := faults[i].applyDefaults(); err != nil {
			return nil, err
		}
	}
	return faults, nil
}

func (f *Fault) set(param string) error {
	key, value, _ := strings.Cut(param, "=")
	var valid bool
	var want string
	switch {
	case key == "by" && f.Kind == SiteLoss:
		f.By, valid, want = value, value == "kill" || value == "cut", "kill or cut"
	case key == "way" && f.Kind == LinkCut:
		f.OneWay, valid, want = value == "one", value == "one" || value == "both", "one or both"
	case key == "only" && f.HitsSites():
		f.Only, valid, want = value, value != "", "a site such as a, or a link such as a-b"
	case key == "times" && f.HitsSites():
		f.Times, _ = strconv.Atoi(value) // 0 after a syntax error
		valid, want = f.Times >= 1 && f.Times <= maxTimes, fmt.Sprintf("1 to %d", maxTimes)
	default:
		return f.setDuration(key, value)
	}
	if !valid {
		return fmt.Errorf("fault %s: %s=%q must be %s", f.Kind, key, value, want)
	}
	return nil
}

// maxTimes limits Fault.Times, so that a test with faults of the usual length ends within maxRunDuration.
const maxTimes = 100

func (f *Fault) setDuration(key, value string) error {
	d, err := time.ParseDuration(value)
	if err != nil {
		return fmt.Errorf("fault %s: %s=%q is not a duration such as 5s", f.Kind, key, value)
	}
	switch {
	case key == "every":
		f.Every = d
	case key == "for" && f.Kind != PowerLoss:
		f.For = d
	default:
		return fmt.Errorf("fault %s: unknown parameter %q", f.Kind, key)
	}
	if d <= 0 {
		return fmt.Errorf("fault %s: %s=%v must be more than 0", f.Kind, key, d)
	}
	return nil
}

func (f *Fault) applyDefaults() error {
	if f.Every == 0 {
		return fmt.Errorf("fault %s: needs every=, such as %s:every=5s", f.Kind, f.Kind)
	}
	f.For = cmp.Or(f.For, min(defaultLengths[f.Kind], f.Every/2))
	if f.For >= f.Every {
		return fmt.Errorf("fault %s: for= must be shorter than every=", f.Kind)
	}
	return nil
}

// Has reports whether a fault of this kind was requested.
func (o *Options) Has(k FaultKind) bool {
	return slices.ContainsFunc(o.Faults, func(f Fault) bool { return f.Kind == k })
}
