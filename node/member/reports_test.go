package member

import (
	"testing"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/storage"
)

func TestEventsAreReportedOnlyOnRequest(t *testing.T) {
	f := newFixture(t, 1).among(1).open()
	equal(t, "without a source", len(f.ReportsWithEvents(t.Context())[nodeID(1)].GetEvents()), 0)
	f.p.Events = func() []*waystationv1.Event { return []*waystationv1.Event{{Name: "disk_low"}} }
	equal(t, "own events", len(f.ReportsWithEvents(t.Context())[nodeID(1)].GetEvents()), 1)
	for _, asked := range []bool{false, true} {
		r, err := (&peerService{m: f.Member}).Report(t.Context(), &peerv1.ReportRequest{Events: asked})
		must(t, err)
		equal(t, "events for a peer", len(r.GetEvents()) == 1, asked)
	}
}

func TestReportedNamesComeFromMetaOrGossip(t *testing.T) {
	f := newFixture(t, 1)
	f.cfg.View = f.current
	f.open()
	f.meet(newFixture(t, 3).open())
	f.among(2)
	eventually(t, "the name in gossip", func() bool { return f.NameOf(nodeID(3)) == "n3" })
	equal(t, "member and stranger", []string{f.NameOf(nodeID(2)), f.NameOf(nodeID(4))}, []string{"n2", ""})
}

func TestLeavingVoterIsReportedAsALackingCopy(t *testing.T) {
	st := cluster.Status{
		Replica: 1, Conf: replica.Conf{Voters: []storage.ReplicaID{1, 2}},
		Progress: []replica.Progress{{Replica: 1, Match: 10, Active: true}, {Replica: 2}},
	}
	equal(t, "lacks a copy", lacksCopy(&st, 10, []meta.Replica{{Role: meta.Voter}}), true)
}
