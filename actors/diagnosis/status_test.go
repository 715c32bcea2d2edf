package diagnosis

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository"
)

var rateLimited = Limit{Waits: true, Resource: repository.ResourcePackets}

func TestStatus(t *testing.T) {
	type change = func(*Facts)
	ci := repository.Worker{Name: "ci-4", Version: "7"}
	bad := repository.Failure{AtMs: 20, Error: "schema\nunknown\n", Worker: ci}
	with := func(w ...Worker) change { return func(f *Facts) { f.Workers = w } }
	full := func(group string) change { return func(f *Facts) { f.BacklogAtLimit, f.Slowest = true, group } }
	lacks := func(r repository.Resource, until int64) change {
		return func(f *Facts) {
			g := &f.Group
			g.RateLimit, g.RatePeriodMs, g.Budget, g.BudgetPeriodMs, g.MaxInFlight = 50, 60_000, 40_000, 3_600_000, 4
			f.Limit = Limit{Waits: true, Resource: r, UntilMs: until}
		}
	}
	failed := func(n uint32, until int64) change {
		return func(f *Facts) { f.Lane.Next.Attempts, f.Lane.Next.RetryMs, f.Lane.Next.Failure = n, until, bad }
	}
	var (
		empty = func(f *Facts) { f.Lane.Next.Seq = 0 }
		dead  = func(f *Facts) {
			f.Lane.Count.Dead = 3
			f.Lane.DeadLetter = repository.DeadLetter{Seq: 1, AtMs: 20, Reason: repository.ReasonAttempts, Attempts: 5, Failures: []repository.Failure{{}, bad}}
		}
		leased  = func(f *Facts) { f.Lane.Token, f.Lane.Holder, f.Lane.LeasedMs, f.LeasedUntilMs = 1, ci, 30, 900 }
		canary  = func(f *Facts) { f.Group.Variant.Name, f.InVariant, f.VariantServes = "canary", true, true }
		halted  = func(f *Facts) { f.Group.Variant.Stopped, f.VariantServes = "it\x1bfails", false }
		expired = func(f *Facts) { f.Lane.DeadLetter.Reason = repository.ReasonExpired }
		paused  = func(f *Facts) { f.Group.Paused = true }
		stopped = func(f *Facts) { f.RepoParked = true }
		limited = func(f *Facts) { f.Limit, f.Group.RateLimit = rateLimited, 5 }
		free    = Worker{Connected: true, HeartbeatMs: 1000, SilentMs: 2999}
		hung    = Worker{Connected: true, HeartbeatMs: 1000, SilentMs: 3000}
		killed  = Worker{Known: true, HeartbeatMs: 1000, Held: 1}
		varied  = Worker{Connected: true, Variant: "canary"}
	)
	const work, workers = " work --group g -- CMD", " workers --group g"
	reference, err := os.ReadFile("../../docs/reference/reasons.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		changes    []change
		want, text string // reason, since, until and remedy; a part of the text
	}{
		{[]change{empty}, "idle 0 0 ", "nothing waits"},
		{[]change{empty, func(f *Facts) { f.Group.Start = repository.StartLatest }}, "idle 0 0 ", "before it was created (--start latest)"},
		{[]change{empty, func(f *Facts) { f.Group.Start = repository.StartTime }}, "idle 0 0 ", "before its --start time"},
		{[]change{empty, dead, expired}, "dead_letters 20 0 dead list --group g --repo '-a b'", "--ttl, or else the group's --time-to-live (now none)"},
		{[]change{empty, dead, expired, func(f *Facts) { f.Group.TimeToLiveMs = 60_000 }}, "dead_letters 20 0 dead list --group g --repo '-a b'", "(now 1m)"},
		{[]change{failed(1, 101), func(f *Facts) { f.Lane.Next.Failure.Silent = true }}, "backoff 20 101" + workers, "renew its lease in time (the group's --lease is 30s)"},
		{[]change{paused, failed(1, 101)}, "paused 0 0 group resume g", "no worker gets packet 4"},
		{[]change{paused, leased}, "leased 30 900" + workers, "; the group is paused"},
		{[]change{empty, func(f *Facts) {
			f.Group.Filter = repository.Filter{Repos: []string{"a/*", "b"}, Kinds: make([]string, 4)}
		}}, "idle 0 0 ", "--repos 'a/*,b' --kinds with 4 patterns"},
		{nil, "no_worker 10 0" + work, "circuit breaker is open"},
		{[]change{dead, failed(5, 200), func(f *Facts) { f.Lane.Blocked = 1 }}, "blocked 20 0 dead redrive --group g --repo '-a b' --sequence 1", `packet 1 failed 5 times and now blocks this repository. Last error, from ci-4 version 7: "schema\nunknown"`},
		{[]change{func(f *Facts) { f.Lane.Parking = true }}, "parked 0 0 dead list --group g --repo '-a b'", "being parked"},
		{[]change{empty, dead, func(f *Facts) { f.Lane.Count.Parked = 2 }}, "parked 20 0 dead redrive --group g --repo '-a b'", "2 packets are parked"},
		{[]change{empty, dead}, "dead_letters 20 0 dead list --group g --repo '-a b'", "has 3 dead letters"},
		{[]change{leased}, "leased 30 900" + workers, "leased by ci-4 version 7, which has settled no packet of this lease yet"},
		{[]change{leased, with(killed)}, "leased 30 900" + workers, "disconnected"},
		{[]change{leased, with(hung)}, "leased 30 900" + workers, "silent for 3s"},
		{[]change{leased, failed(3, 25)}, "leased 30 900" + workers, "failed 2 of 5"},
		{[]change{leased, limited}, "leased 30 900" + workers, "rate limit"},
		{[]change{failed(3, 101)}, "backoff 20 101" + workers, `failed 3 of 5 attempts. Last error, from ci-4 version 7: "schema`},
		{[]change{failed(0, 101)}, "backoff 20 101" + workers, "without using up an attempt"},
		{[]change{failed(3, 100)}, "no_worker 100 0" + work, "failed 3 of 5"},
		{[]change{func(f *Facts) { f.Lane.Next.DeliverAtMs = 23_400_010 }}, "delayed 10 23400010 ", "a delay of 6h30m"},
		{[]change{limited, with(killed, Worker{Known: true, SilentMs: 30_000})}, "no_worker 10 0" + work, "no worker"},
		{[]change{with(varied)}, "no_worker 10 0" + work, "no stable worker"},
		{[]change{canary, with(free)}, "no_worker 10 0 work --group g --variant canary -- CMD", "have left"},
		{[]change{canary, halted, with(varied)}, "variant_stopped 10 0" + work, "stopped (it\uFFFDfails)"},
		{[]change{canary, halted, empty}, "idle 0 0 ", "stable workers get this repository"},
		{[]change{with(hung)}, "unresponsive 10 0" + workers, "1 worker is"},
		{[]change{with(free), limited}, "rate_limited 10 0 group set g --rate-limit 10", "5/s"},
		{[]change{with(free), lacks(repository.ResourcePackets, 700)}, "rate_limited 10 700 group set g --rate-limit 100/m", "50/m is used up"},
		{[]change{with(free), lacks(repository.ResourceCost, 0)}, "budget 10 0 group set g --budget 80000/h", "40000/h has no room"},
		{[]change{with(free), lacks(repository.ResourceSlots, 0)}, "max_in_flight 10 0 group set g --max-in-flight 8", "4 packets in flight"},
		{[]change{with(free), lacks(repository.ResourceSlots, 0), func(f *Facts) { f.Limit.Unanswered = true }}, "max_in_flight 10 0 status", "does not answer"},
		{[]change{with(free), lacks(repository.ResourceTrials, 0)}, "held 10 0" + workers, "resumes gradually"},
		{[]change{failed(0, 700), lacks(repository.ResourceTrials, 700)}, "held 0 700 group resume g", "one trial packet is delivered; packet 4 failed"},
		{[]change{failed(1, 701), lacks(repository.ResourceTrials, 700)}, "backoff 20 701" + workers, "failed 1 of 5"},
		{[]change{func(f *Facts) {
			f.Lane.Next.DebounceMs, f.Group.DebounceMs, f.Group.DebounceMaxMs = 30_010, 30_000, 300_000
		}}, "debounced 10 30010 group set g --debounce 0s", "for 30s, but at most 5m"},
		{[]change{with(free), func(f *Facts) { f.WorkerLimited, f.Group.WorkerRate = true, 2 }}, "rate_limited 10 0 group set g --worker-rate 4", "2/s"},
		{[]change{with(Worker{Held: 2, SilentMs: 99_000}, varied, hung)}, "workers_busy 10 0" + work, "(1)"},
		{[]change{with(Worker{Known: true, SilentMs: 29_999})}, "ready 10 0" + workers, "next pull"},
		{[]change{with(free, Worker{Held: 2})}, "ready 10 0" + workers, "1 of 2 workers"},
		{[]change{empty, stopped}, "stopped 0 0 repo --unpark -- '-a b'", "refused"},
		{[]change{stopped}, "no_worker 10 0" + work, "refused"},
		{[]change{empty, full("slow")}, "backlog_full 0 0 workers --group slow", `group "slow" is behind`},
		{[]change{empty, full("")}, "backlog_full 0 0 ", "no group takes"},
		{[]change{full("g")}, "no_worker 10 0" + work, "this group is behind"},
	} {
		f := &Facts{NowMs: 100, Repo: "-a b", Group: repository.DefaultGroupConfig("g")}
		f.Lane.Next = repository.NextPacket{Seq: 4, AcceptedMs: 10}
		for _, change := range c.changes {
			change(f)
		}
		if !f.NeedsWorkers() {
			f.Workers = nil
		}
		s := Of(f)
		if fmt.Sprintf("%s %d %d %s", s.Reason, s.SinceMs, s.UntilMs, s.Remedy) != c.want || !strings.Contains(s.Text, c.text) {
			t.Errorf("got %+v, want %q with %q", s, c.want, c.text)
		}
		if !strings.Contains(string(reference), "| `"+string(s.Reason)+"` |") {
			t.Errorf("docs/reference/reasons.md lacks %s", s.Reason)
		}
	}
}

// TestWholeText checks that a status has exactly the clauses that apply.
func TestWholeText(t *testing.T) {
	const (
		noWorker = "no worker is connected or has pulled recently. If a worker is running, read its log: it disconnects while its circuit breaker is open"
		leased   = "packet 4 is leased by ci, which has settled no packet of this lease yet"
		stopped  = "new packets are refused: the repository is stopped because its actor kept failing"
		full     = "new packets are refused: the backlog is full"
	)
	lease := func(f *Facts, w ...Worker) {
		f.Lane.Token, f.Lane.Session, f.Lane.Holder.Name, f.Workers = 1, "s", "ci", w
	}
	variant := func(f *Facts, in, serves bool, stopped string, w ...Worker) {
		f.Group.Variant.Name, f.Group.Variant.Stopped, f.InVariant, f.VariantServes, f.Workers = "v", stopped, in, serves, w
	}
	dead := func(f *Facts) {
		f.Lane.Next.Seq, f.Lane.Count.Dead, f.Lane.DeadLetter = 0, 1, repository.DeadLetter{Seq: 2, Reason: repository.ReasonRetention}
	}
	free, hung := Worker{Connected: true}, Worker{Connected: true, HeartbeatMs: 10, SilentMs: 30}
	holder := Worker{ID: "s", Connected: true}
	for _, c := range []struct {
		want   string
		change func(*Facts)
	}{
		{noWorker, func(*Facts) {}},
		{noWorker, func(f *Facts) { f.Lane.Next.DeliverAtMs, f.Workers = 100, []Worker{{}} }},
		{noWorker, func(f *Facts) { variant(f, false, true, "") }},
		{noWorker, func(f *Facts) { variant(f, true, false, "") }},
		{noWorker, func(f *Facts) { variant(f, false, false, "why") }},
		{noWorker + "; " + full + `, because group "x" is behind; ` + stopped, func(f *Facts) { f.BacklogAtLimit, f.Slowest, f.RepoParked = true, "x", true }},
		{noWorker + `; packet 4 failed 1 of 5 attempts. Last error: "no"`, func(f *Facts) {
			f.Lane.Next.Attempts, f.Lane.Next.RetryMs, f.Lane.Next.Failure.Error = 1, 50, "no"
		}},
		{"nothing waits", func(f *Facts) { f.Lane.Next.Seq = 0 }},
		{stopped, func(f *Facts) { dead(f); f.RepoParked = true }},
		{full + ", because this group is behind", func(f *Facts) { dead(f); f.BacklogAtLimit, f.Slowest = true, "g" }},
		{"nothing waits, but the repository has 1 dead letter. First dead letter: packet 2 waited longer than the retention allows", dead},
		{"1 packet is parked among the dead letters. First dead letter: packet 2 waited longer than the retention allows", func(f *Facts) { dead(f); f.Lane.Count.Parked = 1 }},
		{"packet 4 was sent with a delay of 91ms", func(f *Facts) { f.Lane.Next.DeliverAtMs = 101 }},
		{leased, func(f *Facts) { lease(f, hung, Worker{}, holder) }},
		{leased + "; if the worker has died, the packet waits until the lease expires, or until you release it (docs/operate/troubleshooting.md)", func(f *Facts) { lease(f, free) }},
		{leased, func(f *Facts) { lease(f, Worker{ID: "s", Held: 1, SilentMs: 99_000}) }},
		{leased + "; the worker is disconnected, so the packet waits until the lease expires, or until you release it (docs/operate/troubleshooting.md)", func(f *Facts) {
			lease(f, Worker{ID: "s", HeartbeatMs: 10, SilentMs: 30})
		}},
		{leased + `; packet 4 failed without using up an attempt. Last error: ""`, func(f *Facts) { lease(f, holder); f.Lane.Next.RetryMs = 50 }},
		{"packet 4 is leased by ci, which has settled earlier packets of this lease", func(f *Facts) { lease(f, holder); f.Lane.PartlySettled = true }},
		{`variant "v" is stopped (why), and there is no stable worker`, func(f *Facts) { variant(f, true, false, "why") }},
		{"2 workers are connected, but frozen or blocked", func(f *Facts) { f.Workers = []Worker{hung, hung, {Connected: true, Variant: "v"}} }},
		{"no stable worker: 2 workers belong to a variant that does not get this repository", func(f *Facts) {
			f.Workers = []Worker{{Connected: true, Variant: "v"}, {Held: 1, Variant: "v"}, {Variant: "v"}}
		}},
		{`a packet is ready, and waits for the next pull of a worker of variant "v"`, func(f *Facts) { variant(f, true, true, "", free, Worker{Known: true, Variant: "v"}) }},
		{`all workers of variant "v" (1) are busy with other repositories`, func(f *Facts) { variant(f, true, true, "", free, Worker{Held: 3, Variant: "v"}) }},
		{"a packet is ready, and 2 of 3 workers are idle; if no worker takes the packet soon, read their logs", func(f *Facts) { f.Workers = []Worker{free, free, {Held: 3}} }},
		{"a packet is ready, and 1 of 3 workers are idle; if no worker takes the packet soon, read their logs", func(f *Facts) { f.Workers = []Worker{{Held: 1}, {Held: 1}, free} }},
		{`a packet is ready, and 1 of 1 workers of variant "v" are idle; if no worker takes the packet soon, read their logs`, func(f *Facts) {
			variant(f, true, true, "", Worker{Connected: true, Variant: "v"})
		}},
		{`the workers of variant "v" have left; stable workers take over unless they return`, func(f *Facts) { variant(f, true, true, "", free) }},
		{leased + "; the worker has been silent for 9s", func(f *Facts) {
			lease(f, free, Worker{ID: "s", Connected: true, HeartbeatMs: 1, SilentMs: 9000}, free)
		}},
		{leased + "; each worker is limited to 7/s, and that limit is lowered while the worker is slow or fails", func(f *Facts) {
			lease(f, holder)
			f.WorkerLimited, f.Group.RateLimit, f.Group.WorkerRate, f.Group.WorkerRateMin = true, 5, 7, 3
		}},
		{`packet 2 waited longer than the retention allows and now blocks this repository. Last error: "no"`, func(f *Facts) {
			dead(f)
			f.Lane.Blocked, f.Lane.DeadLetter.Failures = 2, []repository.Failure{{Error: "no"}}
		}},
		{`nothing waits; variant "v" is stopped (why), so stable workers get this repository`, func(f *Facts) {
			f.Lane.Next.Seq = 0
			variant(f, true, false, "why")
		}},
		{"the group's rate limit of 5/s is used up", func(f *Facts) {
			f.Workers, f.Limit, f.WorkerLimited, f.Group.RateLimit = []Worker{{Held: 1}}, rateLimited, true, 5
		}},
	} {
		f := &Facts{NowMs: 100, Group: repository.DefaultGroupConfig("g")}
		f.Lane.Next = repository.NextPacket{Seq: 4, AcceptedMs: 10}
		c.change(f)
		if got := Of(f).Text; got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

// The lane starts with every cause of waiting. Each step removes the cause that the status reported.
func TestReasonIsTheCauseToResolveFirst(t *testing.T) {
	f := &Facts{NowMs: 100, RepoParked: true, BacklogAtLimit: true, InVariant: true, Limit: rateLimited}
	f.Group.Variant = repository.Variant{Name: "v", Stopped: "why"}
	f.Workers = []Worker{{Connected: true, Variant: "v"}, {Connected: true, HeartbeatMs: 10, SilentMs: 99}}
	l := &f.Lane
	l.Blocked, l.Parking, l.Token, l.DeadLetter.Seq, l.Count.Parked = 1, true, 1, 1, 1
	l.Next = repository.NextPacket{Seq: 2, RetryMs: 200, DeliverAtMs: 300}
	for _, c := range []struct {
		want    Reason
		resolve func()
	}{
		{Blocked, func() { l.Blocked = 0 }},
		{Parked, func() { l.Parking = false }},
		{Leased, func() { l.Token = 0 }},
		{Backoff, func() { f.NowMs = 200 }},
		{Delayed, func() { f.NowMs = 300 }},
		{Unresponsive, func() { f.Workers = f.Workers[:1] }},
		{VariantStopped, func() { f.InVariant = false }},
		{NoWorker, func() { f.Workers = []Worker{{Known: true, Held: 1}} }},
		{RateLimited, func() { f.Limit = Limit{} }},
		{WorkersBusy, func() { f.Workers[0].Held = 0 }},
		{Ready, func() { l.Next = repository.NextPacket{} }},
		{Stopped, func() { f.RepoParked = false }},
		{BacklogFull, func() { f.BacklogAtLimit = false }},
		{Parked, func() { l.Count.Parked = 0 }},
		{DeadLetters, func() { l.DeadLetter.Seq = 0 }},
		{Idle, func() {}},
	} {
		if got := Of(f).Reason; got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
		c.resolve()
	}
}

func TestEveryClauseIsFreeOfControlCharacters(t *testing.T) {
	f := &Facts{InVariant: true}
	f.Lane.Token, f.Lane.Holder.Name, f.Group.Variant.Stopped = 1, "a\nb", "c\x1b\u0085d"
	if text := Of(f).Text; !strings.Contains(text, "a\uFFFDb") || !strings.Contains(text, "c\uFFFD\uFFFDd") {
		t.Errorf("got %q", text)
	}
}
