package member

import (
	"log/slog"
	"slices"
	"time"

	"github.com/waystation/waystation/cluster/meta"
)

// partitionSummary is what a node has of the partitions, summed up for its log.
type partitionSummary struct {
	// led here, voters and learners here, and without a leader anywhere.
	led, voters, learners, leaderless int
}

const (
	// summaryStableFor is for how long a picture must stay the same to be told, newsMost
	// how long one that does not is kept back.
	summaryStableFor = time.Second
	summaryMaxDelay  = 10 * time.Second
)

// summaryThrottle decides when a picture is worth a line of the log: not while replicas and
// leaderships move, and not without end.
type summaryThrottle struct {
	logged, latest            partitionSummary
	differsSince, stableSince time.Time // when seen began to differ from said, and to be as it is
}

// shouldLog says whether p is to be told now.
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

// summarizePartitions is what this node has now.
func (m *Member) summarizePartitions(p *Parts, v *meta.View) (out partitionSummary) {
	for i := range v.Cluster.Partitions {
		switch n, ok := m.Leader(i); {
		case !ok:
			out.leaderless++
		case n == m.cfg.Identity.Node:
			out.led++
		}
		st := p.Engine.Status(meta.PartitionGroup(i))
		switch {
		case slices.Contains(st.Conf.Voters, st.Replica):
			out.voters++
		case slices.Contains(st.Conf.Learners, st.Replica):
			out.learners++
		}
	}
	return out
}

// logSummary logs the picture when it is news.
func (m *Member) logSummary(n *summaryThrottle, p *Parts, v *meta.View) {
	now := m.summarizePartitions(p, v)
	if !v.Made() || !n.shouldLog(now, time.Now()) {
		return
	}
	level := slog.LevelInfo
	if now.leaderless > 0 {
		level = slog.LevelWarn
	}
	m.log.Log(m.ctx, level, "partitions", "led_here", now.led, "voters_here", now.voters, "learners_here", now.learners,
		"without_leader", now.leaderless, "of", v.Cluster.Partitions)
}
