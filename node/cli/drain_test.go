package cli

import (
	"strings"
	"testing"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A drain's note is printed once, and its progress whenever that changes.
func TestDrainPrintsChangesOnly(t *testing.T) {
	for asJSON, lines := range map[bool]int{false: 4, true: 3} {
		var out strings.Builder
		d := drainWatcher{out: &out, json: asJSON}
		r := &waystationv1.DescribeClusterResponse{
			Nodes: []*waystationv1.Node{{Id: "b"}}, Partitions: []*waystationv1.Partition{{Leader: "b", Voters: []string{"b", "c", "d"}}},
		}
		for _, x := range [][2]uint32{{1, 1}, {1, 1}, {0, 1}, {0, 1}, {0, 0}} {
			if done := d.report(r, &waystationv1.Node{Id: "a", Leaders: x[0], Replicas: x[1]}); done != (x[1] == 0) {
				t.Errorf("%v: done %v", x, done)
			}
		}
		if strings.Count(out.String(), "\n") != lines || strings.Count(out.String(), "1 node stays") != 1 {
			t.Error(out.String())
		}
	}
}

func TestDrainThatTakesTooLong(t *testing.T) {
	n := startScripted(t)
	n.script(0, `DescribeCluster nodes{name:"a" replicas:1} partitions{} partitions{moving:"slowly"}`)
	cli(t, "", "drain", "a", "--wait", "1ns", "--addr", n.addr).says(t, 1, "a still holds 1 of 2 partitions after 1ns (slowly)")
}
