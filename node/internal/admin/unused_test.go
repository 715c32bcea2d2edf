package admin

import (
	"testing"
	"time"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

func TestUnused(t *testing.T) {
	a, b, gone := identity.NodeID{1}, identity.NodeID{2}, identity.NodeID{3}
	v := &meta.View{
		Nodes:  []meta.Node{{ID: a, State: meta.NodeActive}, {ID: gone, State: meta.NodeRemoved}, {ID: b, State: meta.NodeDraining}},
		Groups: []meta.ConsumerGroup{{ID: 1, Name: "idle"}, {ID: 2, Name: "used at b"}, {ID: 3, Name: "unknown to b"}},
	}
	says := func(idle ...time.Duration) *peerv1.WorkersResponse {
		r := &peerv1.WorkersResponse{}
		for i, d := range idle {
			r.Idle = append(r.Idle, &peerv1.IdleGroup{Id: uint32(i + 1), IdleMs: d.Milliseconds()})
		}
		return r
	}
	for name, c := range map[string]struct {
		answers map[identity.NodeID]*peerv1.WorkersResponse
		want    int
	}{
		"all nodes say so":       {map[identity.NodeID]*peerv1.WorkersResponse{a: says(time.Hour, time.Hour, time.Hour), b: says(time.Hour, time.Minute)}, 1},
		"one does not answer":    {map[identity.NodeID]*peerv1.WorkersResponse{a: says(time.Hour, time.Hour, time.Hour)}, 0},
		"one is of an old build": {map[identity.NodeID]*peerv1.WorkersResponse{a: says(time.Hour, time.Hour, time.Hour), b: says()}, 0},
	} {
		if got := unusedGroups(v, c.answers, time.Hour); len(got) != c.want || c.want == 1 && got[0].name != "idle" {
			t.Errorf("%s: %v", name, got)
		}
		justRemoved := *v
		justRemoved.Nodes = []meta.Node{v.Nodes[0], {ID: gone, State: meta.NodeRemoved, ChangedMs: time.Now().UnixMilli()}, v.Nodes[2]}
		if got := unusedGroups(&justRemoved, c.answers, time.Hour); len(got) != 0 {
			t.Errorf("%s, and a node was just removed: %v", name, got)
		}
	}
}
