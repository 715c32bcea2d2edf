package replica

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// farGroup is a group of three voters. Each message takes two ticks of 50 ms to arrive. The election timeout is 26 ticks.
type farGroup struct {
	*scriptRunner
	sent [2][]*pb.Message // the messages sent in the last two ticks
}

func threeFar(t *testing.T) *farGroup {
	g := &farGroup{scriptRunner: three(t)}
	for _, n := range g.nodes {
		n.core.SetRoundTrip(200*time.Millisecond, 50*time.Millisecond)
	}
	g.run(10, nil)
	return g
}

// run advances by the given ticks, and drops the messages that match the predicate.
func (g *farGroup) run(ticks int, lost func(*pb.Message) bool) {
	for range ticks {
		for _, m := range g.sent[0] {
			_ = g.nodes[storage.ReplicaID(m.GetTo())].core.Step(m)
		}
		for _, id := range g.ids {
			g.nodes[id].core.Tick(1)
			g.work(g.nodes[id])
		}
		if lost != nil {
			g.net = slices.DeleteFunc(g.net, lost)
		}
		g.sent[0], g.sent[1], g.net = g.sent[1], g.net, nil
	}
}

// work executes a replica's jobs, and queues its outgoing messages in g.net.
func (g *farGroup) work(m *testReplica) {
	for g.ready(m, new(strings.Builder)); len(m.appends)+len(m.applies) > 0; g.ready(m, new(strings.Builder)) {
		for _, j := range m.appends {
			m.write(j)
			m.core.Appended(j)
		}
		for m.appends = nil; len(m.applies) > 0; {
			g.applyOne(m)
		}
	}
}

func (g *farGroup) leaders() string {
	var b strings.Builder
	for _, id := range g.ids {
		b.WriteByte('0' + byte(g.nodes[id].core.Status().Leader))
	}
	return b.String()
}

func TestFarGroupKeepsItsLeaderThroughStalls(t *testing.T) {
	g := threeFar(t)
	term := g.nodes[1].core.Status().Term
	for i := range 20 {
		g.run(21, func(*pb.Message) bool { return true })
		testkit.Equal(t, "leaders", g.leaders(), "111")
		g.run(6+i, nil)
	}
	testkit.Equal(t, "term", g.nodes[1].core.Status().Term, term)
}

func TestFarGroupElectsWithoutASplitVote(t *testing.T) {
	for phase := range 10 {
		g := threeFar(t)
		g.run(phase, nil)
		term := g.nodes[1].core.Status().Term
		g.run(26+2+10+2, func(m *pb.Message) bool { return m.GetTo() == 1 || m.GetFrom() == 1 }) // ticks for timeout + last message + election + phase
		if got := g.leaders()[1:]; got != "22" && got != "33" {
			t.Fatalf("the remaining voters follow %s", got)
		}
		testkit.Equal(t, "term", g.nodes[2].core.Status().Term, term+1)
	}
}

// The voters learn of the leader's exit at different times, so their turns to campaign can overlap.
func TestFarVotersWhoseTurnsOverlapDoNotSplitTheVote(t *testing.T) {
	for _, order := range [][2]storage.ReplicaID{{2, 3}, {3, 2}} {
		for skew := range 16 {
			g := threeFar(t)
			lost := func(m *pb.Message) bool { return m.GetTo() == 1 || m.GetFrom() == 1 }
			term := g.nodes[1].core.Status().Term
			g.run(2, lost)
			g.nodes[order[0]].core.ReportExit(1)
			g.run(skew, lost)
			g.nodes[order[1]].core.ReportExit(1)
			g.run(32, lost)
			if got, rise := g.leaders()[1:], g.nodes[2].core.Status().Term-term; got != "22" && got != "33" || rise != 1 {
				t.Errorf("order %v, %d ticks apart: the voters follow %s after %d elections", order, skew, got, rise)
			}
		}
	}
}

func TestFarCandidateWithSlowAnswersKeepsItsTurn(t *testing.T) {
	g := threeFar(t)
	term := g.nodes[1].core.Status().Term
	var late []*pb.Message
	lost := func(m *pb.Message) bool {
		if m.GetType() == pb.MsgVoteResp {
			late = append(late, m)
			return true
		}
		return m.GetTo() == 1 || m.GetFrom() == 1
	}
	for i := 0; len(late) == 0 && i < 100; i++ {
		g.run(1, lost)
	}
	g.run(16, lost) // 16 ticks are longer than one voter's turn to campaign
	g.sent[0] = append(g.sent[0], late...)
	g.run(5, lost)
	if got := g.leaders()[1:]; got != "22" && got != "33" {
		t.Fatalf("the remaining voters follow %s", got)
	}
	testkit.Equal(t, "term", g.nodes[2].core.Status().Term, term+1)
}

// A leader that receives no messages steps down. Its vote requests must not prevent the other voters from electing a new leader.
func TestFarLeaderThatHearsNothingIsReplaced(t *testing.T) {
	for range 50 { // repeat, because raft randomizes the times of the vote requests
		g := threeFar(t)
		g.run(2*26+26+14, func(m *pb.Message) bool { return m.GetTo() == 1 })
		if got := g.leaders(); got != "022" && got != "033" {
			t.Fatalf("the voters follow %s", got)
		}
	}
}
