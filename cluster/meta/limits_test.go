package meta

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/storage"
)

func TestCommandsAtTheirLimits(t *testing.T) {
	withNode := func(change func(*Node, string)) func(string) Command {
		return func(s string) Command {
			n := node(1, 1, 1)
			change(&n, s)
			return &JoinNode{Node: n}
		}
	}
	for i, c := range []struct {
		least, most int
		make        func(string) Command
	}{
		{1, 128, withNode(func(n *Node, s string) { n.Name = s })},
		{0, 128, withNode(func(n *Node, s string) { n.Zone = s })},
		{0, 128, withNode(func(n *Node, s string) { n.Version = s })},
		{0, 255, withNode(func(n *Node, s string) { n.Addresses.Gossip = s })},
		{0, 2, withNode(func(n *Node, s string) { n.Features.Min = uint32(len(s)) })},
		{1, 255, func(s string) Command { c := initCommand(); c.Name = s; return c }},
		{1, 4096, func(s string) Command { c := initCommand(); c.Partitions = uint16(len(s)); return c }},
		{1, 2, func(s string) Command { c := initCommand(); c.FeatureLevel = uint32(len(s)); return c }},
		{1, 128, func(s string) Command { return &OpenProducer{Name: s} }},
		{1, 128, func(s string) Command { return &EnsureGroup{Name: s} }},
		{0, 65536, func(s string) Command { return &SetGroup{Name: "g", Settings: []byte(s)} }},
		{0, 255, func(s string) Command { return &SetMap{Why: s} }},
		{0, 255, func(s string) Command { return &ReplaceReplica{Why: s} }},
		{2, 4, func(s string) Command { return &SetNodeState{State: NodeState(len(s))} }},
		{1, 1023, func(s string) Command {
			return &ReportGroup{Voters: make([]storage.ReplicaID, len(s)), Learners: ids(1)}
		}},
	} {
		for _, n := range []int{max(0, c.least-1), c.least, c.most, c.most + 1} {
			cmd := c.make(strings.Repeat("x", n))
			back, _ := readCommand(cmd.kind(), cmd.append(nil))
			valid := n >= c.least && n <= c.most
			equal(t, fmt.Sprintf("case %d, %T of size %d is valid and readable", i, cmd, n), fmt.Sprint(valid, valid), cmd.validate() == nil, back != nil)
		}
	}
}
