package server

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/event"
	"github.com/waystation/waystation/storage"
)

// problem describes what is wrong with this node although it serves, or returns "". The other nodes
// show it as this node's state.
func (n *node) problem() string {
	for _, describe := range []func() string{n.health.Stall, n.stopProblem, n.clockProblem, n.disk.problem, n.lossProblem, n.quarantineProblem, n.security.certificateProblem} {
		if text := describe(); text != "" {
			return text
		}
	}
	return ""
}

func (n *node) clockProblem() string {
	if !n.clock.Skewed() {
		return ""
	}
	return fmt.Sprintf("clock off by %v", n.clock.Skew().Round(time.Second))
}

// quarantineProblem names the replicas that are quarantined.
func (n *node) quarantineProblem() string {
	groups := slices.DeleteFunc(n.engine.Groups(), func(g storage.RaftGroupID) bool {
		return !errors.Is(n.engine.Status(g).Err, cluster.ErrQuarantined)
	})
	if len(groups) == 0 {
		return ""
	}
	text := "quarantined: " + raftGroupNames(&n.meta.View().Cluster, groups)
	if slices.ContainsFunc(n.relay.Partitions(), n.unrecoverable) {
		text += "; no other copy: see recover"
	}
	return text
}

// unrecoverable reports whether this node's replica of a partition is quarantined and is the only
// voter. The partition then stays down until an operator acts.
func (n *node) unrecoverable(p *actors.Partition) bool {
	st := n.engine.Status(p.Group())
	if !errors.Is(st.Err, cluster.ErrQuarantined) {
		return false // return early: the router calls this for each packet without a leader
	}
	at, known := n.meta.View().Placement(p.Group())
	return known && slices.Equal(at.Voters, []storage.ReplicaID{st.Replica})
}

// logClockProblem logs when the node's clock goes wrong and when it recovers. It returns the value
// of lastLogged for the next call.
func (n *node) logClockProblem(lastLogged string) string {
	now := n.clockProblem()
	switch {
	case now != "" && lastLogged == "":
		n.logger.Error("this node hands its leaderships over: set its clock", slog.String("trouble", now),
			event.ClockOff.Because(now+" from the median of the voters: the node leads nothing until its clock is set"))
	case now == "" && lastLogged != "":
		n.logger.Info("this node may lead again", slog.String("was", lastLogged), event.ClockOK.Because("the clock agrees with the other nodes again"))
	}
	return now
}
