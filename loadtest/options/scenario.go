package options

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// ScenarioName names a special test with its own goals.
type ScenarioName string

// The scenarios.
const (
	// WorkersDie periodically kills half of the workers at once.
	WorkersDie ScenarioName = "workers-die"
	// Isolation turns a stuck, a failing and a hot repository on and off among many others.
	Isolation ScenarioName = "isolation"
	// Backlog fills lanes before the workers start: first a few lanes, then many.
	Backlog ScenarioName = "backlog"
	// BurstScenario overloads a node with little memory for a while.
	BurstScenario ScenarioName = "burst"
	// Crowd adds thousands of idle connections, and misbehaving clients.
	Crowd ScenarioName = "crowd"
	// Namespaces measures an idle node with thousands of namespaces, and then runs the load beside them.
	Namespaces ScenarioName = "namespaces"
	// Soak runs a long, steady load and checks that the nodes' resource use stops growing.
	Soak ScenarioName = "soak"
	// Weekend fills a large backlog, and then publishes at a fixed rate while a node catches up, a
	// node is replaced, and the backlog is worked off.
	Weekend ScenarioName = "weekend"
	// Tenants lets one team flood the cluster at times, beside another team's steady load.
	Tenants ScenarioName = "tenants"
	// Doubling fills a large backlog, and then adds nodes and doubles the partitions twice under load.
	Doubling ScenarioName = "doubling"
	// Counter counts each repository's packets in its state.
	Counter ScenarioName = "counter"
	// Timers lets timers fire at a steady rate during the load, and TimerBurst many at once.
	Timers     ScenarioName = "timers"
	TimerBurst ScenarioName = "timer-burst"
	// Waiting measures an idle node with millions of timers and states, and then runs the load beside them.
	Waiting ScenarioName = "waiting"
	// Bank moves money between accounts with state, sends and timers, through faults, a doubling and a rolling update.
	Bank ScenarioName = "bank"
)

// Scenario is the value of --scenario; the zero value means none. A scenario changes the defaults
// of other flags.
type Scenario struct {
	Name ScenarioName
	// Every is the time between two kills (WorkersDie) or the length of a phase (Isolation, Tenants).
	Every time.Duration
	// Hot is the ratio of the hot repository's packets to all other packets (Isolation), or the
	// number of hot repositories (BurstScenario).
	Hot float64
	// Depth is the number of packets in each lane. Small is the size of the small backlog, as a
	// share of the large backlog's lanes.
	Depth int
	Small float64
	// Memory is each node's memory limit in MiB (BurstScenario, Weekend); 0 means none.
	Memory int
	// Connections is the number of idle connections (Crowd). Kind is what they send first: grpc,
	// http or mute.
	Connections int
	Kind        string
	// Namespaces is the number of namespaces, and Idle how long the nodes rest before each measurement.
	Namespaces int
	Idle       time.Duration
	// Weekend holds the other parameters of that scenario.
	Weekend WeekendParams
	// Tenants holds the other parameters of that scenario.
	Tenants TenantsParams
	// Doubling holds the parameters of that scenario. Bank also uses its Kills.
	Doubling DoublingParams
	// Durable holds the parameters of Counter, Timers, TimerBurst and Waiting.
	Durable DurableParams
	// Bank holds the parameters of that scenario.
	Bank BankParams
}

// scenarioNames lists the scenarios for the user.
const scenarioNames = "workers-die, isolation, backlog, burst, crowd, namespaces, soak, tenants, weekend, doubling, counter, timers, timer-burst, waiting or bank"

// scenarios holds each scenario's default parameters and default flags. weekend.go has further defaults for the
// weekend scenario.
var scenarios = map[ScenarioName]struct{ params, flags string }{
	WorkersDie:    {"every=3s", "rate=4000 repos=10000 duration=30s lease=2s"},
	Isolation:     {"every=1s,hot=0.5", "rate=1000 repos=1000000 duration=48s"},
	Backlog:       {"depth=10,small=0.1", "repos=1000000 size=100 resend=0 drain=30m"},
	BurstScenario: {"hot=0,memory=512", "rate=8000 duration=60s window=131072 burst=10x:at=10s,for=10s"},
	Crowd:         {"connections=10000,kind=grpc", "rate=1000"},
	Namespaces:    {"count=10000,idle=20s", "rate=1000"},
	Counter:       {"state=true", ""},
	Timers:        {"timers=10000,at=5s,within=20s", "rate=4000 duration=25s"},
	TimerBurst:    {"timers=100000,at=20s,within=1s", "rate=4000 duration=35s"},
	Waiting:       {"timers=10000000,states=1000000,idle=20s", "rate=1000"},
	Soak:          {"", "rate=2000 duration=1h resend=0.05"},
	// This scenario compares alternating phases. Its goal allows a difference of 10 %. It takes 12 minutes until the noise is below that.
	Tenants: {"every=3s,capacity=0,wrong-keys=10000", "nodes=3 secure=keys rate=1000 duration=12m"},
	// Each worker has 16 handlers. The test runs until all steps are done. The duration flag only determines the interval
	// of the progress lines and samples.
	Weekend: {"memory=0", "nodes=3 size=10240 rate=500 workers=4 drain=30m duration=1m"},
	// This scenario also runs until its steps are done.
	Doubling: {"backlog=5GB,kills=true", "nodes=3 repos=1000000 size=2048 rate=1000 workers=4 lease=10s drain=30m duration=5m"},
	// The intervals of the faults have no common divisor, so the faults overlap in many ways.
	Bank: {
		"accounts=1000,transfers=20,audits=12,kills=true,from=,to=",
		"nodes=3 rate=5 skip-heads=true workers=1 duration=1h drain=10m fault=kill:every=47s,for=3s,pause:every=71s,for=7s,powerloss:every=173s",
	},
}

// ParseScenario reads "workers-die", "workers-die:every=3s" or "backlog:depth=10,small=0.1".
func ParseScenario(s string) (Scenario, error) {
	name, params, _ := strings.Cut(s, ":")
	sc := Scenario{Name: ScenarioName(name)}
	defaults, known := scenarios[sc.Name]
	if !known {
		return sc, fmt.Errorf("scenario %q: must be %s", name, scenarioNames)
	}
	if sc.Name == Weekend {
		sc.Weekend = WeekendParams{Backlog: 2e9, Allowance: defaultAllowance, Steps: []Step{Return, Replace, Work, Free}}
	}
	for param := range strings.FieldsFuncSeq(defaults.params+","+params, func(r rune) bool { return r == ',' }) {
		if err := sc.set(param); err != nil {
			return sc, err
		}
	}
	return sc, nil
}

func (s *Scenario) set(param string) (err error) {
	key, value, _ := strings.Cut(param, "=")
	var field any
	if strings.Contains(","+scenarios[s.Name].params, ","+key+"=") {
		field = map[string]any{
			"every": &s.Every, "memory": &s.Memory, "hot": &s.Hot, "depth": &s.Depth, "small": &s.Small,
			"connections": &s.Connections, "kind": &s.Kind, "count": &s.Namespaces, "idle": &s.Idle,
			"capacity": &s.Tenants.Capacity, "wrong-keys": &s.Tenants.WrongKeys,
			"backlog": &s.Doubling.Backlog, "kills": &s.Doubling.Kills,
			"state": &s.Durable.Stateful, "timers": &s.Durable.Timers, "states": &s.Durable.States, "at": &s.Durable.At, "within": &s.Durable.Within,
			"accounts": &s.Bank.Accounts, "transfers": &s.Bank.Transfers, "audits": &s.Bank.Audits, "from": &s.Bank.From, "to": &s.Bank.To,
		}[key]
	}
	switch field := field.(type) {
	case *time.Duration:
		*field, err = time.ParseDuration(value)
	case *int:
		*field, err = strconv.Atoi(value)
	case *int64:
		if *field, err = parseSize(value); err != nil {
			return fmt.Errorf("scenario %s: %s=%q: %w", s.Name, key, value, err)
		}
	case *bool:
		*field, err = strconv.ParseBool(value)
	case *float64:
		*field, err = strconv.ParseFloat(value, 64)
	case *string:
		*field = value
	default:
		if s.Name == Weekend {
			return s.Weekend.set(key, value)
		}
		return fmt.Errorf("scenario %s: unknown parameter %q", s.Name, key)
	}
	if err != nil {
		return fmt.Errorf("scenario %s: %s=%q is not a valid value", s.Name, key, value)
	}
	return nil
}

// scenarioDefaults applies the scenario's defaults to the flags that were not given.
func (o *Options) scenarioDefaults(fs *flag.FlagSet, given map[string]bool) (err error) {
	if o.Scenario.Name == "" {
		return nil
	}
	for pair := range strings.FieldsSeq("workload=synthetic " + scenarios[o.Scenario.Name].flags) {
		if name, value, _ := strings.Cut(pair, "="); !given[name] {
			err = errors.Join(err, fs.Set(name, value))
		}
	}
	if o.Scenario.Name == Weekend {
		o.weekendDefaults(given)
	}
	return err
}

// minSoakDuration is the shortest test that yields enough samples to compare.
const minSoakDuration = 8 * time.Second

// minIsolationRepos is the three faulty repositories plus one other.
const minIsolationRepos = 4

func (o *Options) validateScenario(need rule) {
	s := &o.Scenario
	if s.Name == "" {
		return
	}
	need(o.Work || s.Name == Weekend, "cannot run without workers; leave --phases out")
	need(!o.ChangesNodes(), "cannot be combined with --rolling-restart or --grow")
	switch s.Name {
	case WorkersDie:
		need(o.Workers >= 2, "cannot kill half of %d workers; use --workers 2 or more", o.Workers)
		need(s.Every > 0 && s.Every <= o.Warmup+o.Duration, "every=%v must be more than 0, and within --warmup and --duration", s.Every)
		need(o.Rate > 0, "needs a fixed rate to measure recovery against; use --rate")
	case Isolation:
		need(o.Workload == Synthetic, "works only with --workload synthetic")
		need(o.Rate > 0, "needs a fixed rate to compare latencies; use --rate")
		need(o.Repos >= minIsolationRepos, "--repos %d: must be %d or more", o.Repos, minIsolationRepos)
		need(s.Every > 0 && 2*s.Every <= o.Duration, "every=%v must be more than 0 and fit twice within --duration", s.Every)
		need(s.Hot >= 0 && s.Hot <= 10, "hot=%v must be 0 to 10", s.Hot)
	case Backlog:
		need(o.Workload == Synthetic, "works only with --workload synthetic")
		need(o.Rate == 0, "the backlog is published at full speed; leave --rate out")
		need(len(o.Faults) == 0, "cannot be combined with --fault")
		need(o.Targets == "", "needs an empty relay; leave --target out")
		need(s.Depth >= 1 && float64(s.Depth)*float64(o.Repos) <= 1e8, "depth=%d must be 1 or more, and depth times --repos at most 100000000", s.Depth)
		need(s.Small > 0 && s.Small <= 1, "small=%v must be a share above 0 and at most 1", s.Small)
	case BurstScenario:
		need(o.Workload == Synthetic, "works only with --workload synthetic")
		need(o.Rate > 0, "needs a fixed rate to multiply; use --rate")
		need(o.Targets == "", "needs a local node with a memory limit; leave --target out")
		need(s.Memory >= 256 && s.Memory <= 1<<20, "memory=%d must be 256 MiB or more", s.Memory)
		need(s.Hot >= 0 && s.Hot <= 1000 && s.Hot == math.Trunc(s.Hot), "hot=%v must be a number of repositories, 1000 at most", s.Hot)
	case Crowd:
		need(s.Connections >= 1 && s.Connections <= 25_000, "connections=%d must be 1 to 25000", s.Connections)
		need(s.Kind == "grpc" || s.Kind == "http" || s.Kind == "mute", "kind=%q must be grpc, http or mute", s.Kind)
		need(len(o.Faults) == 0, "cannot be combined with --fault, which would disturb the memory measurement")
	case Namespaces:
		need(s.Namespaces >= 1 && s.Namespaces <= 20_000, "count=%d must be 1 to 20000", s.Namespaces)
		need(s.Idle >= time.Millisecond, "idle=%v must be 1ms or more", s.Idle)
		need(o.Targets == "", "measures and restarts a local node; leave --target out")
	case Soak:
		need(o.Rate > 0, "needs a fixed rate to detect growth; use --rate")
		need(o.Duration >= minSoakDuration, "--duration %v: must be %v or more", o.Duration, minSoakDuration)
		need(!o.Has(Kill) && !o.Has(PowerLoss), "a restart resets a node's resource use; remove kill and powerloss from --fault")
	case Weekend:
		o.validateWeekend(need)
	case Tenants:
		o.validateTenants(need)
	case Doubling:
		o.validateDoubling(need)
	case Timers, TimerBurst, Waiting:
		o.validateDurable(need)
	case Bank:
		o.validateBank(need)
	}
}

// MemoryLimit returns the local nodes' GOMEMLIMIT, or "" if the scenario sets none.
func (s *Scenario) MemoryLimit() string {
	if s.Memory == 0 {
		return ""
	}
	return strconv.Itoa(s.Memory) + "MiB"
}

// DiskNeeded returns the least free disk space, in bytes, for all nodes together. It is 0 for a scenario without a large backlog.
func (s *Scenario) DiskNeeded() int64 {
	switch s.Name {
	case Weekend:
		return s.Weekend.DiskNeeded()
	case Doubling:
		return s.Doubling.DiskNeeded()
	}
	return 0
}

// ExtraRepos returns the number of repositories that the scenario needs in addition to --repos.
func (o *Options) ExtraRepos() int {
	switch o.Scenario.Name {
	case Backlog:
		return o.SmallLanes()
	case BurstScenario:
		return int(o.Scenario.Hot)
	}
	return 0
}

// SmallLanes returns the number of lanes in the small backlog.
func (o *Options) SmallLanes() int { return max(1, int(float64(o.Repos)*o.Scenario.Small)) }
