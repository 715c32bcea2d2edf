package drive

import (
	"context"
	"fmt"

	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// crowdScenario has, beside the load and the silent connections, clients that do not behave.
// The load must not notice any of them.
type crowdScenario struct {
	r           *testRun
	misbehaving *misbehavingClients
	unread      *unreadStreams
	// atEnd is what the nodes take at the end of the load, ended how many of the silent
	// connections they had ended by then.
	atEnd        nodeResources
	closedByNode int
}

func newCrowdScenario(r *testRun) *crowdScenario {
	return &crowdScenario{r: r, misbehaving: newMisbehavingClients(r), unread: &unreadStreams{r: r}}
}

// runDuringLoad has the others misbehave until the end of the load.
func (c *crowdScenario) runDuringLoad(ctx context.Context) (err error) {
	stop := c.unread.start(ctx)
	defer stop()
	c.misbehaving.run(ctx, c.r.idleConns.nodes)
	c.closedByNode = c.r.idleConns.ClosedByNode()
	// The deaf hold what they hold until stop.
	c.atEnd, err = c.r.readResources(context.WithoutCancel(ctx), c.r.idleConns.nodes)
	return err
}

// idleConnGoalKiB is the goal for one silent connection, in KiB.
const idleConnGoalKiB = 64

// evaluate tells what they weighed, and whether the relay answered anybody wrongly.
func (c *crowdScenario) evaluate(*verify.Totals) *report.Scenario {
	s, idle, o := &report.Scenario{Name: string(c.r.o.Scenario.Name)}, c.r.idleConns, &c.r.o.Scenario
	s.Set("silent_connections", float64(o.Connections))
	s.Set("silent_kib_each", idle.kibPerConn)
	s.Set("silent_ended", float64(c.closedByNode))
	s.Set("calm_rss_mb", idle.before.memory/1e6)
	s.Set("silent_rss_mb", idle.after.memory/1e6)
	s.Set("end_rss_mb", c.atEnd.memory/1e6)
	s.Set("deaf_streams", float64(c.unread.opened.Load()))
	s.Lines = append(s.Lines,
		fmt.Sprintf("%d connections (%s) that say nothing: %.1f KiB of the node's memory each; %d of them were ended", o.Connections, o.Kind, idle.kibPerConn, c.closedByNode),
		fmt.Sprintf("memory of the nodes: %.0f MB before they came, %.0f with them, %.0f at the end of the load", idle.before.memory/1e6, idle.after.memory/1e6, c.atEnd.memory/1e6),
		fmt.Sprintf("streams that publish and are never read: %d", c.unread.opened.Load()))
	c.misbehaving.addResults(s)
	if idle.kibPerConn > idleConnGoalKiB {
		s.Missed = append(s.Missed, fmt.Sprintf("a connection that says nothing takes %.0f KiB", idle.kibPerConn))
	}
	return s
}

// addResults adds what the others did, and what was wrong with the answers.
func (n *misbehavingClients) addResults(s *report.Scenario) {
	s.Set("cut_calls", float64(n.truncatedCalls.Load()))
	s.Set("copies", float64(n.resends.Load()))
	s.Set("copies_refused", float64(n.refused.Load()))
	s.Set("producer_lives", float64(n.producerRestarts.Load()))
	s.Lines = append(s.Lines, fmt.Sprintf("beside the load %d calls were cut at any byte, %d packets were sent %d times more (%d refused for load), and a producer died and came back %d times",
		n.truncatedCalls.Load(), floodFramePackets, n.resends.Load(), n.refused.Load(), n.producerRestarts.Load()))
	if wrong := n.firstViolation.Load(); wrong != nil {
		s.Missed = append(s.Missed, "wrong answer to a client that does not behave: "+*wrong)
	}
}
