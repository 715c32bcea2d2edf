package options

import (
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Sites spreads the local nodes over sites with slow links between them. The senders and workers run in the first site.
// The zero value is one site.
type Sites struct {
	// Names lists the sites' names, which are also used as the nodes' zones.
	Names []string
	// These are the links' round-trip times, loss rates and bandwidths. Each list is empty, has one value for all links, or one per link.
	RTT             []time.Duration
	Loss, Bandwidth []float64
	// Prefer lists the preferred zones.
	Prefer []string
}

// Link connects two sites. Its values apply to each direction.
type Link struct {
	// A and B are indexes into Sites.Names. Name joins the two sites' names, as in "a-b".
	A, B int
	Name string
	RTT  time.Duration
	// Loss is the share of packets that are dropped, 0 to 1.
	Loss float64
	// Bandwidth is in bytes per second; 0 is unlimited.
	Bandwidth float64
}

// Given reports whether there are several sites.
func (s *Sites) Given() bool { return len(s.Names) > 0 }

// Of returns the index of a node's site. Nodes and sites are numbered from 0.
func (s *Sites) Of(node int) int { return node % max(1, len(s.Names)) }

// Lossy reports whether any link drops packets at random.
func (s *Sites) Lossy() bool {
	return slices.ContainsFunc(s.Loss, func(x float64) bool { return x > 0 })
}

// Links returns the links in the order of the flags' values: a-b, a-c, b-c.
func (s *Sites) Links() (links []Link) {
	for a := range s.Names {
		for b := a + 1; b < len(s.Names); b++ {
			i := len(links)
			links = append(links, Link{a, b, s.Names[a] + "-" + s.Names[b], valueOf(s.RTT, i), valueOf(s.Loss, i), valueOf(s.Bandwidth, i)})
		}
	}
	return links
}

func valueOf[T any](values []T, link int) (v T) {
	if len(values) > 0 {
		v = values[min(link, len(values)-1)]
	}
	return v
}

func (s *Sites) addFlags(fs *flag.FlagSet) {
	name := func(text string) (string, error) { return text, nil }
	fs.Func("sites", "`NAME,...` spread the nodes over 2 to 5 sites, such as a,b,c", listOf(&s.Names, name))
	fs.Func("rtt", "`DURATION,...` round trip of all links between sites, or of a-b, a-c, b-c", listOf(&s.RTT, parseRTT))
	fs.Func("loss", "`PERCENT,...` IP packets that the links drop, such as 1%", listOf(&s.Loss, parseLoss))
	fs.Func("bandwidth", "`RATE,...` limit of the links, such as 0,20Mbit,1Gbit; 0 is none", listOf(&s.Bandwidth, parseBandwidth))
	fs.Func("prefer", "`NAME,...` sites in which the leaders should stand, in order", listOf(&s.Prefer, name))
}

// listOf returns a flag parser that stores comma-separated values in the given list.
func listOf[T any](list *[]T, parse func(string) (T, error)) func(string) error {
	return func(text string) error {
		*list = nil
		for part := range strings.SplitSeq(text, ",") {
			v, err := parse(part)
			if err != nil {
				return fmt.Errorf("%q: %w", part, err)
			}
			*list = append(*list, v)
		}
		return nil
	}
}

// maxRTT is low enough that connecting and making a request fit into the test's timeout of one second.
const maxRTT = 400 * time.Millisecond

func parseRTT(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil && d >= 0 && d <= maxRTT {
		return d, nil
	}
	return 0, fmt.Errorf("must be a duration from 0 to %v", maxRTT)
}

func parseLoss(text string) (float64, error) {
	if percent, ok := numberWith(text, "%"); ok && percent >= 0 && percent <= 20 {
		return percent / 100, nil
	}
	return 0, errors.New("must be 0% to 20%, with the percent sign")
}

func parseBandwidth(text string) (float64, error) {
	megabits, ok := numberWith(text, "Mbit")
	if !ok {
		megabits, ok = numberWith(text, "Gbit")
		megabits *= 1000
	}
	if ok && (megabits == 0 || megabits >= 1 && megabits <= 100_000) {
		return megabits * 1e6 / 8, nil
	}
	return 0, errors.New("must be 1Mbit to 100Gbit, or 0 for no limit")
}

// numberWith parses a number that ends with the given unit. The unit is optional for 0.
func numberWith(text, unit string) (float64, bool) {
	number, has := strings.CutSuffix(text, unit)
	x, err := strconv.ParseFloat(number, 64)
	return x, err == nil && (has || x == 0)
}

const maxSites = 5

var siteName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,32}$`)

func (o *Options) validateSites(need rule) {
	s := &o.Sites
	if !s.Given() {
		need(len(s.RTT)+len(s.Loss)+len(s.Bandwidth)+len(s.Prefer) == 0 && !o.Has(SiteLoss) && !o.Has(LinkCut),
			"--rtt, --loss, --bandwidth, --prefer and the faults site and link need sites; add --sites a,b,c")
		return
	}
	if len(s.Names) < 2 || len(s.Names) > maxSites {
		need(false, "--sites: must name 2 to %d sites, such as a,b,c", maxSites)
		return
	}
	for i, name := range s.Names {
		need(siteName.MatchString(name) && slices.Index(s.Names, name) == i, "--sites %q: each site needs its own name of 1 to 32 letters, digits, dots, dashes or underscores", name)
	}
	all, links := strings.Join(s.Names, ", "), s.linkNames()
	for _, list := range []struct {
		flag   string
		values int
	}{{"rtt", len(s.RTT)}, {"loss", len(s.Loss)}, {"bandwidth", len(s.Bandwidth)}} {
		need(list.values <= 1 || list.values == len(links), "--%s: has %d values; give one for all links, or one for each of %s", list.flag, list.values, strings.Join(links, ", "))
	}
	for i, name := range s.Prefer {
		need(slices.Contains(s.Names, name) && slices.Index(s.Prefer, name) == i, "--prefer %q: must be one of %s, each at most once", name, all)
	}
	need(o.Nodes >= len(s.Names), "--nodes %d: each of the %d sites needs a node", o.Nodes, len(s.Names))
	need(o.Scenario.Name == "", "--sites: cannot be combined with --scenario")
	o.validateSiteFaults(need)
}

func (s *Sites) linkNames() (names []string) {
	for _, l := range s.Links() {
		names = append(names, l.Name)
	}
	return names
}

func (o *Options) validateSiteFaults(need rule) {
	for _, f := range o.Faults {
		if !f.HitsSites() {
			continue
		}
		need(len(o.Sites.Names) >= quorumNodes, "--fault %s: a majority survives only with three sites; use --sites a,b,c", f.Kind)
		names := o.Sites.Names
		if f.Kind == LinkCut {
			names = o.Sites.linkNames()
		}
		need(f.Only == "" || slices.Contains(names, f.Only), "--fault %s:only=%s: must be one of %s", f.Kind, f.Only, strings.Join(names, ", "))
	}
}

// NeedsNetwork reports whether the local nodes need a network that can be slowed or cut.
func (o *Options) NeedsNetwork() bool { return o.Has(Partition) || o.Sites.Given() }
