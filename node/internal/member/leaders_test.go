package member

import (
	"slices"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// A node that restarts at another address may lead before the address is known, so an address
// change alone must signal too.
func TestLeadersChanged(t *testing.T) {
	var m Member
	lead, moved := identity.NodeID{1}, identity.NodeID{2}
	of, nodes := []leadership{{lead, 3}}, []nodeAddresses{{lead, "a:1", "a:2"}, {moved, "b:1", "b:2"}}
	m.leaders.set(of, nodes)
	for _, tc := range []struct {
		name   string
		change func()
		want   bool
	}{
		{"nothing", func() {}, false},
		{"another term", func() { of[0].term++ }, true},
		{"another peer address", func() { nodes[0].peer = "a:3" }, true},
		{"another address for clients", func() { nodes[1].grpc = "b:3" }, true},
	} {
		changed := m.LeadersChanged()
		tc.change()
		m.leaders.set(of, nodes)
		if got := rung(changed); got != tc.want {
			t.Errorf("%s: changed %v, want %v", tc.name, got, tc.want)
		}
	}
}

// A former leader that was cut off still reports itself. Whichever report is read first, the newest term counts.
func TestNewestLeaderCounts(t *testing.T) {
	const group = 4
	v := &meta.View{}
	var reports [][]*peerv1.GroupReport
	for n := range byte(9) {
		id := identity.NodeID{n + 1}
		v.Replicas = append(v.Replicas, meta.Replica{Group: group, ID: storage.ReplicaID(n + 1), Node: id})
		reports = append(reports, []*peerv1.GroupReport{{Group: group, Leader: uint64(n + 1), Term: uint64(n + 1)}})
	}
	for range 2 {
		slices.Reverse(reports)
		if got, want := newestLeaders(v, reports)[group], (leadership{identity.NodeID{9}, 9}); got != want {
			t.Fatalf("%v leads, want %v", got, want)
		}
	}
}
