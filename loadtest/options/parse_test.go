package options

import (
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	with := func(change func(*Options)) Options {
		o := Default()
		change(&o)
		return o
	}
	for _, tc := range []struct {
		args string
		want Options
	}{
		{"", Default()},
		{"--workload synthetic --phases publish --duration 15s", with(func(o *Options) {
			o.Workload, o.Work, o.Duration = Synthetic, false, 15*time.Second
		})},
		{"--fault kill:every=5s --duration 30s --resend 0.05", with(func(o *Options) {
			o.Faults = []Fault{{Kind: Kill, Every: 5 * time.Second}}
			o.Duration, o.Resend = 30*time.Second, 0.05
		})},
		{"--nodes 3 --rolling-restart", with(func(o *Options) { o.Nodes, o.RollingRestart = 3, true })},
		{"--target a:1,b:2 --rate 8000.5 --ids id --json -", with(func(o *Options) {
			o.Targets, o.Rate, o.IDs, o.JSON = "a:1,b:2", 8000.5, ByID, "-"
		})},
		{"--scenario workers-die", with(func(o *Options) {
			o.Scenario = Scenario{Name: WorkersDie, Every: 3 * time.Second}
			o.Workload, o.Rate, o.Duration = Synthetic, 4000, 30*time.Second
			o.Lease, o.Repos = 2*time.Second, 10_000
		})},
		{"--scenario weekend:backlog=20GB,quiet=true --rate 10", with(func(o *Options) {
			o.Scenario = Scenario{Name: Weekend, Backlog: 20e9, Quiet: true}
			o.Workload, o.Nodes, o.Size, o.Rate, o.Workers = Synthetic, 3, 10240, 10, 4
			o.Duration, o.Drain = time.Minute, 30*time.Minute
		})},
		{"--seed 0", with(func(o *Options) { o.SeedGiven = true })},
		{"--seed=7 -repos 10 --size 0", with(func(o *Options) {
			o.Seed, o.SeedGiven, o.Repos, o.Size, o.Workload = 7, true, 10, 0, Synthetic
		})},
	} {
		got, err := Parse(strings.Fields(tc.args), io.Discard)
		if err != nil {
			t.Errorf("%q: %v", tc.args, err)
		} else if !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%q:\n got %+v\nwant %+v", tc.args, got, tc.want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, tc := range []struct{ args, want string }{
		{"--nodes 10", "1 to 9"},
		{"--nodes 0", "1 to 9"},
		{"--partitions 1025", "1 to 1024"},
		{"--partitions 24 --target 127.0.0.1:7400", "only with local nodes"},
		{"--nodes 3 --target a:1", "leave one of them out"},
		{"--target http://127.0.0.1:7401", `--target "http://127.0.0.1:7401": must be a node's gRPC address`},
		{"--target http://localhost", "such as 127.0.0.1:7400"},
		{"--target a:1,b", `--target "b"`},
		{"--rolling-restart --target a:1", "only with local nodes"},
		{"--fault partition:every=5s", "use --nodes 3"},
		{"--nodes 2 --fault partition:every=5s", "use --nodes 3"},
		{"--fault kill:every=60s", "make --duration longer"},
		{"--scenario timers --target a:1", "leave --target out"},
		{"--scenario timers:at=1m", "within --duration"},
		{"--scenario bank --nodes 1", "use --nodes 3"},
		{"--scenario bank:accounts=1", "must be 2 to"},
		{"--scenario weekend:backlog=some", "not a valid value"},
		{"--scenario weekend --repos 2", "raise --repos"},
		{"--scenario weekend --phases publish", "leave --phases out"},
		{"--client ruby", "go, python or typescript"},
		{"--client python --scenario soak", "cannot be combined with --client"},
		{"--client python --workers 65", "each worker is a process"},
		{"--scenario rollout", "must be counter"},
		{"--scenario workers-die:hot=1", "unknown parameter"},
		{"--scenario workers-die:every=soon", "not a valid value"},
		{"--scenario workers-die --workers 1", "half of 1"},
		{"--scenario workers-die --rate 0", "use --rate"},
		{"--scenario workers-die --phases publish", "without workers"},
		{"--scenario workers-die --rolling-restart", "cannot be combined with"},
		{"--log-limit x", "such as 64KiB"},
		{"--log-limit 512KiB", "1MiB or more"},
		{"--no-such-flag", "no-such-flag"},
		{"stray", "stray"},
		{"--workload tar", "source or synthetic"},
		{"--ids both", "position or id"},
		{"--phases work", "publish,work"},
		{"--phases publish,read", "publish,work"},
		{"--phases=", "publish,work"},
		{"--resend 2", "share"},
		{"--resend NaN", "share"},
		{"--rate -1", "closed loop"},
		{"--rate NaN", "closed loop"},
		{"--window 0", "--window"},
		{"--size 8388609", "--size"},
		{"--lease 10ms", "--lease"},
		{"--duration 0s", "--duration"},
		{"--duration 11h", "together"},
		{"--drain -1s", "--drain"},
		{"--target a:1 --fault kill:every=5s", "only with local nodes"},
		{"--fault net:every=5s", "must be kill, pause"},
		{"--fault powerloss:every=5s,for=1s", "unknown parameter"},
		{"--fault kill:every=5s,delay=1s", "unknown parameter"},
		{"--fault kill:every=5s,for=5s", "shorter"},
		{"--fault kill", "needs every="},
		{"--fault every=5s", "needs a name"},
		{"--fault kill:every=soon", "not a duration"},
		{"--fault kill:every=0s", "more than 0"},
		{"--fault kill:for=5s", "needs every="},
		{"--fault pause:for=1s", "needs every="},
		{"--fault pause:every=1s,for=1s", "shorter"},
	} {
		if _, err := Parse(strings.Fields(tc.args), io.Discard); err == nil {
			t.Errorf("%q: accepted", tc.args)
		} else if !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%q: %v, want it to say %q", tc.args, err, tc.want)
		}
	}
}

func TestParseFaults(t *testing.T) {
	got, err := ParseFaults("kill:every=5s,pause:every=7s,for=2s,pause:every=1s,kill:every=9s,for=1s," +
		"partition:every=13s,powerloss:every=15s")
	want := []Fault{
		{Kind: Kill, Every: 5 * time.Second},
		{Kind: Pause, Every: 7 * time.Second, For: 2 * time.Second},
		{Kind: Pause, Every: time.Second, For: 500 * time.Millisecond},
		{Kind: Kill, Every: 9 * time.Second, For: time.Second},
		{Kind: Partition, Every: 13 * time.Second, For: 3 * time.Second},
		{Kind: PowerLoss, Every: 15 * time.Second},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestParseHelp(t *testing.T) {
	var out strings.Builder
	if _, err := Parse([]string{"--help"}, &out); !errors.Is(err, ErrHelp) {
		t.Fatalf("got %v", err)
	}
	for _, text := range []string{"--resend FRACTION", "--rolling-restart  ", "(default 15s)", "Exit codes"} {
		if !strings.Contains(out.String(), text) {
			t.Errorf("help does not mention %s", text)
		}
	}
	if lines := strings.Count(out.String(), "\n"); lines > 40 {
		t.Errorf("help has %d lines, which do not fit one screen", lines)
	}
}

func TestEveryScenarioHasValidDefaults(t *testing.T) {
	for name := range scenarios {
		if _, err := Parse([]string{"--scenario", string(name)}, io.Discard); err != nil || !strings.Contains(scenarioNames, string(name)) {
			t.Errorf("%s: %v; the help names %s", name, err, scenarioNames)
		}
	}
}
