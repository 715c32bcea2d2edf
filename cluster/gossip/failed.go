package gossip

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/cluster/identity"
)

const (
	maxFailedMembers = 64
	failedMemberTTL  = 24 * time.Hour
)

// failedMembers remembers the addresses of failed members. memberlist forgets a dead member within
// half a minute, so two halves of a cluster would never reconnect after a longer network partition.
type failedMembers struct {
	mu  sync.Mutex
	all []failedMember // oldest first
}

type failedMember struct {
	Member
	failedAt time.Time
}

func (l *failedMembers) add(m Member) {
	l.remove(m.Node)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == maxFailedMembers {
		l.all = l.all[1:]
	}
	l.all = append(l.all, failedMember{m, time.Now()})
}

func (l *failedMembers) remove(n identity.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = slices.DeleteFunc(l.all, func(m failedMember) bool { return m.Node == n || time.Since(m.failedAt) >= failedMemberTTL })
}

func (l *failedMembers) list() []Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	members := make([]Member, len(l.all))
	for i := range l.all {
		members[i] = l.all[i].Member
	}
	return members
}

// pickAddress returns the address of one failed member, selected by the random number n.
func (l *failedMembers) pickAddress(n uint64) (netip.AddrPort, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == 0 {
		return netip.AddrPort{}, false
	}
	return l.all[n%uint64(len(l.all))].Address, true
}
