//go:build unix

package mcp_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/testkit"
)

var pieces = flag.Int("pieces", 100, "the pieces of work of TestTenClients; each full hundred has the same faults")

const (
	group        = "agents"
	repositories = 20
	leaseSeconds = 3
	workTime     = 30 * time.Millisecond // an agent waits this long twice for each piece of work

	rememberedLeases = 4 // by each repository; see docs/reference/protocols.md
)

// mishap is a failure that the test injects while an agent holds a piece of work.
type mishap string

const (
	killed          mishap = "killed"
	killedWithChild mishap = "killed with its waystation mcp"
	killedInFinish  mishap = "killed as it finishes"
	paused          mishap = "paused beyond its lease"
	nodeKilled      mishap = "at work while a node is killed"
)

// fault is a planned failure of one agent. It is injected once the agents have taken as many pieces of work as the field `due` says. It hits
// the next agent that takes a piece over the chosen transport: HTTP if overHTTP is set, and otherwise standard input and output.
type fault struct {
	mishap
	overHTTP bool
	due      int
}

func plannedFaults() (faults []fault) {
	for base := 0; base+100 <= *pieces; base += 100 {
		for i, f := range []fault{
			{mishap: killed, overHTTP: true},
			{mishap: killed},
			{mishap: paused, overHTTP: true},
			{mishap: paused},
			{mishap: killedWithChild},
			{mishap: killedInFinish, overHTTP: true},
			{mishap: killedInFinish},
			{mishap: nodeKilled, overHTTP: true},
			{mishap: killed, overHTTP: true},
			{mishap: killedWithChild},
		} {
			f.due = base + 10 + 5*i
			faults = append(faults, f)
		}
	}
	return faults
}

type trial struct {
	*cluster
	t        *testing.T
	key      string
	nodeDown sync.Mutex
	tasks    sync.WaitGroup
	over     atomic.Bool // true once all pieces of work are settled

	mu     sync.Mutex
	faults []fault          // the faults that have not started yet
	takes  []hold           // as they were when they began
	taker  map[piece]string // for each piece of work, the name of its latest hold
	holds  []hold           // the holds that have ended
	late   int              // how many paused agents were refused when they tried to finish
}

// Ten clients process pieces of work from twenty repositories on three nodes, while the test kills clients and a node.
func TestTenClients(t *testing.T) {
	t.Parallel()
	tr := &trial{cluster: startCluster(t), t: t, faults: plannedFaults(), taker: map[piece]string{}}
	tr.key = tr.newKey(t, "--allow", "work", "--groups", group)
	settings := client.GroupSettings{MaxAttempts: new(100), BackoffBase: new(100 * time.Millisecond), BackoffMax: new(200 * time.Millisecond)}
	testkit.Must(tr.admin.CreateGroup(t.Context(), group, settings))
	ctx, stop := context.WithTimeout(t.Context(), 3*time.Minute+time.Duration(*pieces)*time.Second)
	defer tr.tasks.Wait()
	defer stop()
	results := tr.send(ctx)
	tr.startAgents(ctx)

	begin := time.Now()
	for p := range results {
		results[p] = tr.awaitResult(ctx, p)
	}
	took := time.Since(begin)
	tr.over.Store(true)
	tr.tasks.Wait()
	for _, fault := range verify(tr.holds, results) {
		t.Error(fault)
	}
	testkit.Equal(t, "faults that did not happen, paused agents that were refused", []int{len(tr.faults), tr.late}, []int{0, *pieces / 100 * 2})
	t.Logf("%d pieces were taken %d times in %v, with %d faults", len(results), len(tr.takes), took.Round(time.Millisecond), len(plannedFaults()))
}

// startAgents starts the agents, and returns once all are connected. The agents then begin to work at the same time.
func (tr *trial) startAgents(ctx context.Context) {
	var connected sync.WaitGroup
	kinds := slices.DeleteFunc(everyKind(), func(k kind) bool { return k.language == "Go" && k.version != newest })
	connected.Add(len(kinds))
	for i, k := range kinds {
		tr.tasks.Go(func() {
			a := &agent{trial: tr, kind: k, name: fmt.Sprint("agent ", i, " (", k, ")")}
			a.restart()
			connected.Done()
			connected.Wait()
			defer func() { a.driver.stop() }()
			for ctx.Err() == nil && !tr.over.Load() {
				a.workOnce(ctx)
			}
		})
	}
	connected.Wait()
}

// send publishes all pieces of work, and returns a map with an empty result for each piece.
func (tr *trial) send(ctx context.Context) map[piece]string {
	sent := map[piece]string{}
	for i := range *pieces {
		receipt, err := tr.admin.Publish(ctx, &client.Packet{RepoID: fmt.Sprint("repo-", i%repositories), Content: fmt.Append(nil, "piece ", i)})
		testkit.NoError(tr.t, err)
		sent[piece{receipt.RepoID, receipt.Sequence}] = ""
	}
	return sent
}

// awaitResult returns a piece's result once the piece is settled.
func (tr *trial) awaitResult(ctx context.Context, p piece) string {
	for {
		r, err := tr.admin.Result(ctx, p.repo, p.sequence, group)
		if err == nil && r.State != client.ResultPending {
			return string(r.Value)
		}
		if !cadence.Sleep(ctx, 50*time.Millisecond) {
			tr.t.Fatalf("%v is not finished: %+v, %v\n%s", p, r, err, tr.LogTails())
		}
	}
}

// begin records that an agent has taken a piece of work. It returns the record, and the failure to inject now, or "" if none is due.
func (tr *trial) begin(a *agent, p piece) (hold, mishap) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	h := hold{piece: p, name: fmt.Sprint("take ", len(tr.takes)+1, " of ", a.name), from: time.Now()}
	tr.takes = append(tr.takes, h)
	tr.taker[p] = h.name
	i := slices.IndexFunc(tr.faults, func(f fault) bool { return f.overHTTP == a.overHTTP && f.due <= len(tr.taker) })
	if i < 0 {
		return h, ""
	}
	m := tr.faults[i].mishap
	tr.faults = slices.Delete(tr.faults, i, i+1)
	tr.t.Logf("%s is %s in %v", a.name, m, p)
	return h, m
}

// takesAfter returns how often h's repository has been taken since h began.
func (tr *trial) takesAfter(h *hold) (n int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, x := range tr.takes {
		if x.repo == h.repo && x.from.After(h.from) {
			n++
		}
	}
	return n
}

// mustYield reports whether the agent must pause. It must if the next fault is overdue and needs an agent with the other transport.
// Without the pause, this agent might take all remaining work, and the fault would never be injected.
func (tr *trial) mustYield(a *agent) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return len(tr.faults) > 0 && tr.faults[0].overHTTP != a.overHTTP && tr.faults[0].due+10 <= len(tr.taker)
}

func (tr *trial) locked(f func()) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	f()
}

// killNode kills the node that leads the most partitions, and starts it again.
func (tr *trial) killNode() {
	tr.nodeDown.Lock()
	defer tr.nodeDown.Unlock()
	status, err := tr.admin.Cluster(tr.t.Context())
	if err == nil {
		busiest := slices.MaxFunc(status.Nodes, func(a, b client.NodeInfo) int { return int(a.Leaders) - int(b.Leaders) })
		err = tr.Node(busiest.Name).KillAndRestart(tr.t.Context(), time.Second)
	}
	if err != nil {
		tr.t.Errorf("kill a node: %v", err)
	}
}

// agent is the logic of one client. If its driver process is killed or fails, the agent starts a new driver.
type agent struct {
	*trial
	kind
	name   string
	driver *driver
}

func (a *agent) restart() {
	if a.driver != nil {
		a.driver.stop()
	}
	a.driver = a.start(a.t, a.kind, a.key, "--lease", fmt.Sprint(leaseSeconds, "s"))
}

// call calls a tool without retrying. It restarts the client after a failure, such as a 502 from the load balancer.
func (a *agent) call(tool string, args arguments) reply {
	r := a.driver.call(tool, args)
	if !r.ok() {
		a.t.Logf("%s: %s: %.200s", a.name, tool, r.text())
	}
	if r.Failed != "" {
		a.restart()
	}
	return r
}

func (a *agent) workOnce(ctx context.Context) {
	if a.mustYield(a) {
		cadence.Sleep(ctx, workTime)
		return
	}
	taken := a.call("take", arguments{"group": group, "wait_seconds": 1, "lease_seconds": leaseSeconds}).StructuredContent
	if !taken.Taken {
		return
	}
	h, m := a.begin(a, piece{taken.Repo, taken.Sequence})
	defer a.locked(func() { a.holds = append(a.holds, h) })
	cadence.Sleep(ctx, workTime)
	if sent := time.Now(); a.call("progress", arguments{"handle": taken.Handle, "message": "half done"}).ok() {
		h.until = sent
	}
	cadence.Sleep(ctx, workTime)
	finish := arguments{"handle": taken.Handle, "result": h.name}
	switch m {
	case killed, killedWithChild:
		if a.overHTTP { // over HTTP, a killed agent keeps the repository until its lease expires
			h.until = taken.ReportBy
		}
		a.driver.signal(syscall.SIGKILL, m == killedWithChild)
		a.restart()
	case killedInFinish:
		h.finish = finishUnknown
		a.driver.write("finish", finish)
		cadence.Sleep(ctx, 2*time.Millisecond) // wait about as long as the call needs to reach a node
		a.restart()
	case paused:
		a.pauseUntilReplaced(ctx, &h)
		if a.finish(ctx, &h, finish) {
			a.locked(func() { a.late++ })
		}
	case nodeKilled:
		a.tasks.Go(a.killNode)
		fallthrough
	default:
		a.finish(ctx, &h, finish)
	}
}

// pauseUntilReplaced stops the agent's processes until another agent has taken its piece.
func (a *agent) pauseUntilReplaced(ctx context.Context, h *hold) {
	a.driver.signal(syscall.SIGSTOP, true)
	defer a.driver.signal(syscall.SIGCONT, true)
	for replaced := false; !replaced && cadence.Sleep(ctx, 10*time.Millisecond); {
		a.locked(func() { replaced = a.taker[h.piece] != h.name })
	}
}

// finish calls the tool "finish" repeatedly, until the node accepts the call or answers that it is too late.
func (a *agent) finish(ctx context.Context, h *hold, args arguments) (tooLate bool) {
	for sent, repeated := time.Now(), false; ; repeated = true {
		switch r := a.call("finish", args); {
		case r.ok():
			h.finish, h.until = finishAccepted, sent
			return false
		case strings.HasPrefix(r.text(), refusedAsLate):
			// The node accepts the repetition of a try that has succeeded, but only while it remembers the lease.
			if later := a.takesAfter(h); repeated && later >= rememberedLeases {
				a.t.Logf("%s repeats its finish of %v after %d later takes", a.name, h.piece, later)
				h.finish = finishUnknown
			}
			return true
		case !cadence.Sleep(ctx, workTime):
			h.finish = finishUnknown
			return false
		}
	}
}
