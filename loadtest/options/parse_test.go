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
		{"--phases work,publish", Default()},
		{"--fault kill:every=5s --duration 30s --resend 0.05", with(func(o *Options) {
			o.Faults = []Fault{{Kind: Kill, Every: 5 * time.Second}}
			o.Duration, o.Resend = 30*time.Second, 0.05
		})},
		{"--nodes 3 --rolling-restart --replication 5", with(func(o *Options) {
			o.Nodes, o.NodesGiven, o.RollingRestart, o.Replication = 3, true, true, 5
		})},
		{"--grow 1,3,1 --fault partition:every=5s", with(func(o *Options) {
			o.Grow = []int{1, 3, 1}
			o.Faults = []Fault{{Kind: Partition, Every: 5 * time.Second, For: 2500 * time.Millisecond}}
		})},
		{"--grow 3,1", with(func(o *Options) { o.Nodes, o.Grow = 3, []int{3, 1} })},
		{"--target a:1,b:2 --rate 8000.5 --ids id --json -", with(func(o *Options) {
			o.Targets, o.Rate, o.IDs, o.JSON = "a:1,b:2", 8000.5, ByID, "-"
		})},
		{"--scenario workers-die --html x.html", with(func(o *Options) {
			o.Scenario = Scenario{Name: WorkersDie, Every: 3 * time.Second}
			o.Workload, o.Rate, o.Duration, o.HTML = Synthetic, 4000, 30*time.Second, "x.html"
			o.Lease, o.Repos = 2*time.Second, 10_000
		})},
		{"--scenario isolation:every=1s,hot=0.5 --repos 9 --rate 10", with(func(o *Options) {
			o.Scenario = Scenario{Name: Isolation, Every: time.Second, Hot: 0.5}
			o.Workload, o.Rate, o.Duration, o.Repos = Synthetic, 10, 48*time.Second, 9
		})},
		{"--scenario backlog:depth=3 --drain 1s --batch 4", with(func(o *Options) {
			o.Scenario = Scenario{Name: Backlog, Depth: 3, Small: 0.1}
			o.Workload, o.Repos, o.Size, o.Resend, o.Drain, o.Batch = Synthetic, 1_000_000, 100, 0, time.Second, 4
		})},
		{"--scenario weekend:backlog=20GB,steps=return,memory=1024", with(func(o *Options) {
			o.Scenario = Scenario{Name: Weekend, Memory: 1024, Weekend: WeekendParams{Backlog: 20e9, Missed: 1e9, Allowance: defaultAllowance, Steps: []Step{Return}}}
			o.Workload, o.Nodes, o.Size, o.Rate, o.Workers, o.Work = Synthetic, 3, 10240, 500, 4, false
			o.Duration, o.Drain = time.Minute, 30*time.Minute
		})},
		{"--scenario doubling:backlog=100MB,kills=false --repos 20000", with(func(o *Options) {
			o.Scenario = Scenario{Name: Doubling, Doubling: DoublingParams{Backlog: 100e6}}
			o.Workload, o.Nodes, o.Repos, o.Size, o.Rate, o.Workers = Synthetic, 3, 20_000, 2048, 1000, 4
			o.Lease, o.Duration, o.Drain = 10*time.Second, 5*time.Minute, 30*time.Minute
		})},
		{"--scenario burst:hot=8,memory=256 --rate 10", with(func(o *Options) {
			o.Scenario = Scenario{Name: BurstScenario, Hot: 8, Memory: 256}
			o.Workload, o.Rate, o.Duration, o.Window = Synthetic, 10, 60*time.Second, 1<<17
			o.Burst = Burst{Times: 10, At: 10 * time.Second, For: 10 * time.Second}
		})},
		{"--burst 10x:at=5s,for=2s --rate 10", with(func(o *Options) {
			o.Rate, o.Burst = 10, Burst{Times: 10, At: 5 * time.Second, For: 2 * time.Second}
		})},
		{"--burst 2.5x --rate 10", with(func(o *Options) {
			o.Rate, o.Burst = 10, Burst{Times: 2.5, At: 5 * time.Second, For: 5 * time.Second}
		})},
		{"--workload synthetic --together 100 --rate 1000", with(func(o *Options) { o.Workload, o.Together, o.Rate = Synthetic, 100, 1000 })},
		{"--seed 0", with(func(o *Options) { o.SeedGiven = true })},
		{"--seed=7 -skew 1.1 -repos 10 --size 0", with(func(o *Options) {
			o.Seed, o.SeedGiven, o.Skew, o.Repos, o.Size, o.Workload = 7, true, 1.1, 10, 0, Synthetic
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
		{"--nodes 3 --replication 2", "1, 3 or 5"},
		{"--partitions 1025", "1 to 1024"},
		{"--partitions 24 --target 127.0.0.1:7400", "a new local cluster"},
		{"--nodes 3 --target a:1", "leave one of them out"},
		{"--target http://127.0.0.1:7401", `--target "http://127.0.0.1:7401": must be a node's gRPC address`},
		{"--target http://localhost", "such as 127.0.0.1:7400"},
		{"--target a:1,b", `--target "b"`},
		{"--rolling-restart --target a:1", "use --nodes"},
		{"--grow 1,3 --target a:1", "leave --target out"},
		{"--grow 1,3,1 --nodes 3", "leave --nodes out"},
		{"--grow 3", "such as 1,3,1"},
		{"--grow 1,x", "such as 1,3,1"},
		{"--grow 1,10", "1 to 9"},
		{"--grow 1,3 --rolling-restart", "choose one"},
		{"--fault partition:every=5s", "use --nodes 3"},
		{"--nodes 2 --fault partition:every=5s", "use --nodes 3"},
		{"--nodes 3 --replication 1 --fault partition:every=5s", "--replication 3"},
		{"--fault kill:every=60s", "make --duration longer"},
		{"--burst 10x:at=5s,for=5s", "use --rate"},
		{"--burst 10 --rate 10", "such as 10x"},
		{"--burst 0x --rate 10", "more than 0"},
		{"--burst 10x:every=5s --rate 10", "use at= or for="},
		{"--burst 10x:at=soon --rate 10", "not a duration"},
		{"--burst 10x:at=11s --rate 10", "within --duration"},
		{"--scenario burst --rate 0", "use --rate"},
		{"--scenario burst --target a:1", "leave --target out"},
		{"--scenario burst:memory=100", "256 MiB or more"},
		{"--scenario burst:hot=0.5", "number of repositories"},
		{"--scenario bank --nodes 1", "use --nodes 3"},
		{"--scenario bank:accounts=1", "must be 2 to"},
		{"--scenario doubling:backlog=20", "such as 20GB"},
		{"--scenario doubling:kills=some", "not a valid value"},
		{"--scenario doubling:backlog=100MB", "lower --repos"},
		{"--scenario weekend:backlog=20", "such as 20GB"},
		{"--scenario weekend:backlog=1GB,missed=2GB", "cannot be larger"},
		{"--scenario weekend:steps=rest", "joined by +"},
		{"--scenario weekend:steps=free", "need the step work"},
		{"--scenario weekend:steps=work,missed=1GB", "needs the step return"},
		{"--scenario weekend --nodes 1", "needs three nodes"},
		{"--scenario weekend --repos 2", "raise --repos"},
		{"--scenario weekend --phases publish", "leave --phases out"},
		{"--scenario tenants --target 127.0.0.1:7400", "only nodes that it has started"},
		{"--scenario tenants --duration 8s", "fit 3 times"},
		{"--scenario tenants:capacity=1", "0 to measure it"},
		{"--scenario tenants:wrong-keys=-1", "must be 0 to"},
		{"--scenario tenants:hot=1", "unknown parameter"},
		{"--client ruby", "go, python or typescript"},
		{"--client python --scenario soak", "--scenario with --client python"},
		{"--client typescript --connections 8", "--connections with --client typescript"},
		{"--client python --workers 65", "each worker is a process"},
		{"--client python --secure tls --nodes 3 --fault partition:every=5s", "--between proxies"},
		{"--secure yes", "keys or tls"},
		{"--secure keys --target 127.0.0.1:7400", "WAYSTATION_KEY"},
		{"--secure tls --scenario crowd", "without a key"},
		{"--scenario rollout", "must be workers-die"},
		{"--scenario workers-die:hot=1", "unknown parameter"},
		{"--scenario workers-die:every=soon", "not a valid value"},
		{"--scenario workers-die --workers 1", "half of 1"},
		{"--scenario workers-die --rate 0", "use --rate"},
		{"--scenario workers-die --phases publish", "without workers"},
		{"--scenario workers-die --grow 1,3", "cannot be combined with"},
		{"--scenario isolation:every=30s", "twice within"},
		{"--scenario isolation --repos 3", "4 or more"},
		{"--scenario isolation --workload source", "synthetic"},
		{"--scenario backlog --rate 10", "leave --rate out"},
		{"--scenario backlog:small=2", "share"},
		{"--scenario backlog --target a:1", "empty relay"},
		{"--batch 1025", "--batch"},
		{"--workload synthetic --together 0", "--together 0"},
		{"--workload synthetic --together 10 --window 9", "--window"},
		{"--workload source --together 10", "--workload synthetic"},
		{"--workload source --skew 1", "--workload synthetic"},
		{"--scenario backlog --together 10", "without a scenario"},
		{"--log-limit 5", "such as 20GB"},
		{"--log-limit 0.5MiB", "1MiB or more"},
		{"--prefill-ids -1", "--prefill-ids"},
		{"--prefill-ids 10 --nodes 3", "only with one local node"},
		{"--data x --target a:1", "only with one local node"},
		{"--no-such-flag", "no-such-flag"},
		{"stray", "stray"},
		{"--workload tar", "source or synthetic"},
		{"--ids both", "position or id"},
		{"--phases work", "would get no packets"},
		{"--phases publish,read", "publish,work"},
		{"--phases=", "publish,work"},
		{"--resend 2", "share"},
		{"--resend NaN", "share"},
		{"--rate -1", "closed loop"},
		{"--rate NaN", "closed loop"},
		{"--skew NaN", "--skew"},
		{"--window 0", "--window"},
		{"--size 8388609", "--size"},
		{"--lease 10ms", "--lease"},
		{"--duration 0s", "--duration"},
		{"--duration 11h", "together"},
		{"--drain -1s", "--drain"},
		{"--target a:1 --fault kill:every=5s", "only into local nodes"},
		{"--fault net:every=5s", "must be kill, pause"},
		{"--fault powerloss:every=5s,for=1s", "unknown parameter"},
		{"--fault kill:every=5s,delay=1s", "unknown parameter"},
		{"--fault slowdisk:every=5s,delay=2s", "at most 1s"},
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
		"partition:every=13s,powerloss:every=15s,slowdisk:every=8s,delay=5ms")
	want := []Fault{
		{Kind: Kill, Every: 5 * time.Second},
		{Kind: Pause, Every: 7 * time.Second, For: 2 * time.Second},
		{Kind: Pause, Every: time.Second, For: 500 * time.Millisecond},
		{Kind: Kill, Every: 9 * time.Second, For: time.Second},
		{Kind: Partition, Every: 13 * time.Second, For: 3 * time.Second},
		{Kind: PowerLoss, Every: 15 * time.Second},
		{Kind: SlowDisk, Every: 8 * time.Second, For: 2 * time.Second, Delay: 5 * time.Millisecond},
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
	for _, name := range []string{"--fault SPEC", "--resend FRACTION", "--nodes N\n", "--rolling-restart\n", "Default: 15s.", "Exit codes"} {
		if !strings.Contains(out.String(), name) {
			t.Errorf("help does not mention %s", name)
		}
	}
}
