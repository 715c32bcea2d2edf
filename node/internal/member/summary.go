package member

import (
	"log/slog"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/meta"
)

// partitionSummary counts the partitions by this node's role in them, for the log.
type partitionSummary struct {
	// led, voters and learners count local replicas. leaderless counts the partitions without a
	// known leader.
	led, voters, learners, leaderless int
}

const (
	// A changed summary is logged once it has been stable for summaryStableFor, and at the latest
	// after summaryMaxDelay.
	summaryStableFor = time.Second
	summaryMaxDelay  = 10 * time.Second
)

// summaryThrottle decides when to log the summary. It suppresses the intermediate states while
// replicas and leaderships move.
type summaryThrottle struct {
	logged, latest            partitionSummary
	differsSince, stableSince time.Time // when latest began to differ from logged, and when it last changed
}

// shouldLog records p, and reports whether to log it now.
func (n *summaryThrottle) shouldLog(p partitionSummary, now time.Time) bool {
	if p == n.logged {
		n.differsSince = time.Time{}
		return false
	}
	if n.differsSince.IsZero() {
		n.differsSince = now
	}
	if p != n.latest || n.stableSince.Before(n.differsSince) {
		n.latest, n.stableSince = p, now
	}
	if now.Sub(n.stableSince) < summaryStableFor && now.Sub(n.differsSince) < summaryMaxDelay {
		return false
	}
	n.logged, n.differsSince = p, time.Time{}
	return true
}

// summarizePartitions returns the current summary.
func (m *Member) summarizePartitions(p *Components, v *meta.View) (out partitionSummary) {
	for id := range v.Cluster.Layout().Live() {
		switch n, ok := m.Leader(uint16(id)); {
		case !ok:
			out.leaderless++
		case n == m.cfg.Identity.Node:
			out.led++
		}
		st := p.Engine.Status(meta.RaftGroupOf(id))
		switch {
		case slices.Contains(st.Conf.Voters, st.Replica):
			out.voters++
		case slices.Contains(st.Conf.Learners, st.Replica):
			out.learners++
		}
	}
	return out
}

// logSummary logs the summary if it has changed and the throttle allows it.
func (m *Member) logSummary(n *summaryThrottle, p *Components, v *meta.View) {
	now := m.summarizePartitions(p, v)
	if !v.Created() || !n.shouldLog(now, time.Now()) {
		return
	}
	level := slog.LevelInfo
	if now.leaderless > 0 {
		level = slog.LevelWarn
	}
	m.log.Log(m.ctx, level, "partitions", "led_here", now.led, "voters_here", now.voters, "learners_here", now.learners,
		"without_leader", now.leaderless, "of", v.Cluster.Layout().Count())
}
