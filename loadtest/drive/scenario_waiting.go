package drive

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/options"
	"github.com/waystation/waystation/loadtest/report"
	"github.com/waystation/waystation/loadtest/verify"
)

// waitingScenario measures what waiting timers and stored states cost an idle node. The load runs afterwards, beside them.
type waitingScenario struct {
	p                               options.DurableParams
	creation, emptyRestart, restart time.Duration
	emptyElection, election         time.Duration // 0 with fewer than three nodes
	// The idle nodes without timers and states, after their creation, and after a restart.
	without, created, restarted idleUse
}

const (
	// waitingGoalMiB is the most memory that the timers and states may add to an idle node: 200 MB.
	waitingGoalMiB = 200e6 / (1 << 20)
	// waitingTime is how far ahead the first timer is. The others follow at intervals of a millisecond.
	waitingTime = 300 * 24 * time.Hour
	// waitingBytes is the size of each state, and of each timer's content.
	waitingBytes = 100
)

// measureWaiting stores the timers and states before the load starts.
func measureWaiting(ctx context.Context, r *testRun) (_ *waitingScenario, err error) {
	s, nodes, idle := &waitingScenario{p: r.o.Scenario.Durable}, r.cfg.Fleet, r.o.Scenario.Idle
	r.display.printAbove(fmt.Sprintf("measuring the cost of %d waiting timers and %d states", s.p.Timers, s.p.States))
	side, err := r.openSideLoad(ctx, client.GroupSettings{Stateful: new(true)})
	if err != nil {
		return nil, err
	}
	defer func() { _ = side.Close() }()
	if s.emptyRestart, err = nodes.WhileStopped(ctx, nil); err != nil {
		return nil, fmt.Errorf("restart: %w", err)
	}
	s.without = measureIdle(ctx, nodes, idle)
	if s.emptyElection, err = measureElection(ctx, r, side); err != nil {
		return nil, fmt.Errorf("kill a node: %w", err)
	}
	begin := time.Now()
	if err := s.fill(ctx, r, side); err != nil {
		return nil, fmt.Errorf("store timers and states: %w", err)
	}
	s.creation = time.Since(begin)
	r.display.printAbove("the timers and states are stored")
	s.created = measureIdle(ctx, nodes, idle)
	if s.election, err = measureElection(ctx, r, side); err != nil {
		return nil, fmt.Errorf("kill a node with timers and states: %w", err)
	}
	if s.restart, err = nodes.WhileStopped(ctx, nil); err != nil {
		return nil, fmt.Errorf("restart with timers and states: %w", err)
	}
	s.restarted = measureIdle(ctx, nodes, idle)
	return s, nil
}

// measureElection kills each node in turn, because one may lead all partitions. It returns the longest time until 200 repositories
// have each given a receipt.
func measureElection(ctx context.Context, r *testRun, side sideLoad) (longest time.Duration, err error) {
	if r.o.Nodes < 3 {
		return 0, nil
	}
	err = r.cfg.Fleet.WhileEachIsKilled(ctx, func() error {
		begin := time.Now()
		err := side.publish(ctx, 200, func(i int) client.Packet {
			return client.Packet{RepoID: "probe/" + strconv.Itoa(i), Timer: "probe", TimerIn: waitingTime}
		})
		longest = max(longest, time.Since(begin))
		return err
	})
	return longest, err
}

// fill lets a handler set each state. The timers are spread over the same repositories, or over --repos if that is more.
func (s *waitingScenario) fill(ctx context.Context, r *testRun, side sideLoad) error {
	content, repos := make([]byte, waitingBytes), max(s.p.States, r.o.Repos)
	name := func(i int) string { return "waiting/" + strconv.Itoa(i%repos) }
	store := func(_ context.Context, d *client.Delivery) error {
		d.SetState(content)
		return nil
	}
	stop := r.start(ctx, func(ctx context.Context) error { return side.work(ctx, store) })
	err := side.publish(ctx, s.p.States, func(i int) client.Packet { return client.Packet{RepoID: name(i)} })
	if stop(); err != nil {
		return err
	}
	if err := side.work(ctx, store, client.WithExitWhenEmpty(time.Second)); err != nil {
		return err
	}
	stored := 0
	for _, err := range side.AllStates(ctx, sideName, "") {
		if stored++; err != nil {
			return err
		}
	}
	if stored != s.p.States {
		return fmt.Errorf("the group has %d states instead of %d", stored, s.p.States)
	}
	return side.publish(ctx, s.p.Timers, func(i int) client.Packet {
		return client.Packet{RepoID: name(i), Timer: strconv.Itoa(i / repos), TimerIn: waitingTime + time.Duration(i)*time.Millisecond, Content: content}
	})
}

// evaluate reports the measurements.
func (s *waitingScenario) evaluate(out *report.Scenario, _ *verify.Totals) {
	out.Set("timers", float64(s.p.Timers))
	out.Set("states", float64(s.p.States))
	out.Set("creation_s", s.creation.Seconds())
	out.Set("empty_restart_s", s.emptyRestart.Seconds())
	out.Set("restart_s", s.restart.Seconds())
	out.Linef("%d timers and %d states: stored in %.1f s; a node restarts in %.2f s, and in %.2f s without them",
		s.p.Timers, s.p.States, s.creation.Seconds(), s.restart.Seconds(), s.emptyRestart.Seconds())
	if s.election > 0 {
		out.Set("empty_election_s", s.emptyElection.Seconds())
		out.Set("election_s", s.election.Seconds())
		out.Linef("after a node is killed, all partitions give receipts within %.2f s, and within %.2f s without them", s.election.Seconds(), s.emptyElection.Seconds())
	}
	reportIdle(out, "the timers and states", waitingGoalMiB, s.without, s.created, s.restarted)
}
