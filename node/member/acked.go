package member

import (
	"sync"
	"time"

	"github.com/waystation/waystation/storage"
)

// ackGracePeriod is the least time that a voter has to confirm what is acknowledged
// before it counts as a copy less. Under load the slower ones of a majority always
// lack what is on its way to them.
const ackGracePeriod = 500 * time.Millisecond

// commitHistory remembers, of each group that this node leads, what was committed a while
// ago: what every voter that keeps up has on disk by now.
type commitHistory struct {
	mu     sync.Mutex
	groups map[storage.GroupID]*commitSamples
}

// commitSamples has two commit indexes of a term, the older one at least ackedAfter
// old once the newer one is.
type commitSamples struct {
	term         uint64
	older, newer uint64
	at           time.Duration // of newer
}

// observe notes the commit index of a leader at a moment.
func (a *commitHistory) observe(g storage.GroupID, term, commit uint64, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	x := a.groups[g]
	if x == nil || x.term != term {
		if a.groups == nil {
			a.groups = map[storage.GroupID]*commitSamples{}
		}
		// Of what earlier leaders acknowledged nothing is known but that it is below.
		a.groups[g] = &commitSamples{term: term, older: commit, newer: commit, at: now}
		return
	}
	if now-x.at >= ackGracePeriod {
		x.older, x.newer, x.at = x.newer, commit, now
	}
}

// expectedIndex is what the voters of a group should have: commit itself where nothing
// else is known of the term.
func (a *commitHistory) expectedIndex(g storage.GroupID, term, commit uint64) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x := a.groups[g]; x != nil && x.term == term {
		return min(x.older, commit)
	}
	return commit
}
