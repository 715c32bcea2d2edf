package options

import "time"

// DurableParams holds the parameters of the scenarios with state and timers.
type DurableParams struct {
	// Stateful is false to run the Counter scenario's load without state.
	Stateful bool
	// Timers and States are the numbers of timers, and of repositories with a state.
	Timers, States int
	// At is the time of the first timer, measured from the end of the warm-up. The others are spread evenly over Within.
	At, Within time.Duration
}

const maxDurable = 100_000_000

func (o *Options) validateDurable(need rule) {
	s, p := &o.Scenario, &o.Scenario.Durable
	need(o.Targets == "" && o.Data == "", "its namespace would stay after the test; leave --target and --data out")
	if s.Name == Waiting {
		need(p.Timers >= 0 && p.Timers <= maxDurable && p.States >= 0 && p.States <= maxDurable, "timers=%d and states=%d must be 0 to %d", p.Timers, p.States, maxDurable)
		need(s.Idle >= time.Millisecond, "idle=%v must be 1ms or more", s.Idle)
		return
	}
	need(p.Timers >= 1 && p.Timers <= maxDurable, "timers=%d must be 1 to %d", p.Timers, maxDurable)
	need(p.At > 0 && p.Within >= 0 && p.At+p.Within <= o.Duration, "at=%v and within=%v must lie within --duration %v", p.At, p.Within, o.Duration)
	need(o.Rate > 0, "needs a fixed rate to compare latencies; use --rate")
}
