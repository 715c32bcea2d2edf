package fairness

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// outage is a group whose worker runs with --hold-group, while three senders' requests get 500. The good packets arrive together.
type outage struct {
	name          string
	fairBy        string
	before, after bool // when bad packets arrive
	good, wanted  int  // so many good packets arrive, and so many of them must run
	within        time.Duration
	trials        int // that may fail in a row meanwhile
}

var outages = []outage{
	{"tenants", "owner", true, true, 23, 23, 4 * time.Minute, 6},
	{"good-last", "", true, false, 23, 23, 4 * time.Minute, 6},
	{"good-first", "", false, true, 5, 5, 10 * time.Minute, 12},
	{"good-between", "", true, true, 600, 1, 20 * time.Minute, 24},
}

func TestGoodPacketsGetTrials(t *testing.T) {
	for _, o := range outages {
		for seed := *firstFlag; seed < *firstFlag+max(*seedsFlag/24, 1); seed++ {
			w := o.workload(seed)
			t.Run(w.name, func(t *testing.T) {
				c := runCluster(w)
				report(t, w, o.checkTrials(c.history), checkReasons(truth{w, newLedger(w), c.history}, c.probes))
			})
		}
	}
}

func (o *outage) workload(seed uint64) *workload {
	w := newCluster(seed, o.name)
	w.groups[0].FairBy, w.handlers, w.end, w.rate = o.fairBy, oneOf(w.rand, 1, 4, 16), compareFrom+o.within, oneOf(w.rand, 0.1, 0.3)
	bad := packet{priority: oneOf(w.rand, repository.PriorityNormal, repository.PriorityHigh), cost: 1, fails: true, holdsGroup: true}
	w.send("bad0", -100, bad) // starts the hold
	for i := range 3 {
		for repo := 0; o.before && repo < 7; repo++ {
			w.send(fmt.Sprint("bad", i), -1-repo, bad)
		}
		if later := bad; o.after {
			later.at = compareFrom
			w.trickle(fmt.Sprint("bad", i), 1, later)
		}
	}
	repos := o.good
	if o.fairBy != "" {
		repos = oneOf(w.rand, 1, 4, o.good)
	}
	for i := range o.good {
		w.send("good", i%repos, packet{priority: repository.PriorityNormal, cost: 1, at: compareFrom})
	}
	return w.sorted()
}

func (o *outage) checkTrials(history []delivery) finding {
	f, left, failed, heldAt := finding{check: "trials"}, o.wanted, 0, time.Duration(0)
	for _, d := range history {
		switch {
		case d.from < compareFrom || left == 0:
		case !d.fails:
			left, failed = left-1, 0
		case d.from >= heldAt: // packets that are in flight together cause one hold
			failed, heldAt = failed+1, d.to
			f.note(float64(failed)/float64(o.trials), "the good packets wait for %d trials at %v", failed, d.from)
		}
	}
	if left > 0 {
		f.note(f.ratio+1, "%d good packets have not run after %v; %s", left, o.within, f.text)
	}
	return f
}
