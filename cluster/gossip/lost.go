package gossip

import (
	"net/netip"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

const (
	maxFailedMembers = 64
	failedMemberTTL  = 24 * time.Hour
)

// failedMembers remembers where members were that failed. memberlist forgets the dead
// within half a minute; two halves of a cluster that were apart for longer would
// never look for each other again.
type failedMembers struct {
	mu  sync.Mutex
	all []failedMember // oldest first
}

type failedMember struct {
	node     identity.NodeID
	address  netip.AddrPort
	failedAt time.Time
}

func (l *failedMembers) add(m Member) {
	l.remove(m.Node)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == maxFailedMembers {
		l.all = l.all[1:]
	}
	l.all = append(l.all, failedMember{m.Node, m.Address, time.Now()})
}

func (l *failedMembers) remove(n identity.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := l.all[:0]
	for _, m := range l.all {
		if m.node != n && time.Since(m.failedAt) < failedMemberTTL {
			kept = append(kept, m)
		}
	}
	l.all = kept
}

// pickAddress returns the address of one of them, chosen by n.
func (l *failedMembers) pickAddress(n uint64) (netip.AddrPort, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == 0 {
		return netip.AddrPort{}, false
	}
	return l.all[n%uint64(len(l.all))].address, true
}
