//go:build linux

package pushes

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

var (
	commits    = flag.Int("commits", 25, "the size of the history")
	seed       = flag.Uint64("seed", 1, "decides the history, and which nodes are killed")
	away       = flag.Duration("away", time.Second, "how long the whole cluster is away; a single node is away for a thirtieth of it")
	waystation = flag.String("program", "", "the absolute path of the build that the hook and the worker run (default: the test binary)")
)

const (
	repo      = "acme/api"
	outboxDir = "outbox"
	// The test kills a node after every killEvery pushes.
	killEvery = 100
	// patience is the test's timeout: the test fails if the workers make no progress for this long.
	patience = 3 * time.Minute
)

var zeros = strings.Repeat("0", 40)

func TestEveryPushArrivesOnceAndInOrder(t *testing.T) {
	box, program := sandbox(testkit.Must(filepath.EvalSymlinks(t.TempDir()))), cmp.Or(*waystation, testkit.Must(os.Executable()))
	h := generate(*seed, *commits)
	want := createRepositories(t, box, h)
	f := startCluster(t, box, "applier", "checkouts")
	t.Cleanup(func() { box.killSender() })
	sender := testkit.Must(f.fleet.Team.NewKey(t.Context(), "--allow", "publish", "--repos", repo))
	worker := testkit.Must(f.fleet.Team.NewKey(t.Context(), "--allow", "work", "--groups", "checkouts"))
	box.must(t, program, append([]string{"git", "install", "-C", "hooked.git", "--repo", repo, "--outbox", box.path(outboxDir)}, sender.Flags()...)...)
	a := startApplier(t, box, f.client, "applier", want)
	checkouts, workerLog := startCheckouts(t, box, program, worker, "checkouts")
	t.Cleanup(func() {
		if t.Failed() {
			status, _ := box.run(nil, program, "outbox", outboxDir)
			t.Logf("the outbox:\n%s\nwork --checkout:\n%s\n%s", status, workerLog, f.fleet.LogTails())
		}
	})

	hooked, plain := pushAll(t, f, want)
	awaitWorkers(t, f.client, a, len(want))
	box.must(t, program, "outbox", "flush", outboxDir) // send any duplicate that is still in the outbox, so that the count below includes it
	stored := testkit.Must(f.client.Repository(t.Context(), repo)).Head
	testkit.Equal(t, "packets", int(stored), len(want))
	a.mu.Lock()
	defer a.mu.Unlock()
	checkLastTrees(t, box, a.applied)
	checkedOut := checkCheckouts(t, checkouts.String(), want)

	t.Logf("history: %v", h)
	t.Logf("faults: %d kills of a node, at least %d of them the leader; all nodes away for %v; %d kills of the sending process", f.nodeKills, f.leaderKills, *away, f.senderKills)
	t.Logf("packets: %d stored, %d applied, %d delivered again after a kill; %d checked out", stored, len(a.applied), a.redelivered, checkedOut)
	reportTimes(t, hooked, plain)
}

// createRepositories imports the history and creates the two target repositories. It returns, for each push, the update that the workers should see.
func createRepositories(t *testing.T, box sandbox, h *history) (updates []update) {
	box.must(t, "git", "config", "--global", "receive.autoGC", "false") // prevent garbage collection in the background
	for _, name := range []string{"source.git", "hooked.git", "plain.git"} {
		box.must(t, "git", "init", "--quiet", "--bare", "--initial-branch", "main", name)
	}
	_, err := box.run(h.stream.Bytes(), "git", "-C", "source.git", "fast-import", "--quiet", "--export-marks="+box.path("marks"))
	testkit.NoError(t, err)
	ids, query := map[string]string{}, ""
	for line := range strings.Lines(string(testkit.Must(os.ReadFile(box.path("marks"))))) {
		ids[strings.Fields(line)[0]] = strings.Fields(line)[1]
	}
	refs := map[string]string{}
	for _, p := range h.pushes {
		u := update{ref: p.ref, old: cmp.Or(refs[p.ref], zeros), new: cmp.Or(ids[fmt.Sprint(":", p.to)], zeros)}
		updates, refs[p.ref], query = append(updates, u), u.new, query+u.new+"^{tree}\n"
	}
	trees := testkit.Must(box.run([]byte(query), "git", "-C", "source.git", "cat-file", "--batch-check=%(objectname)"))
	for i, tree := range strings.Split(trees, "\n") {
		if updates[i].new != zeros {
			updates[i].tree = tree
		}
	}
	return updates
}

func startCluster(t *testing.T, box sandbox, groups ...string) *faults {
	cluster, err := production.Start(t.Context(), t.TempDir(), "--partitions", "2")
	testkit.NoError(t, err)
	t.Cleanup(cluster.Stop)
	c := testkit.Must(cluster.Team.Dial(t.Context()))
	t.Cleanup(func() { c.Close() })
	for _, group := range groups {
		testkit.Must(c.CreateGroup(t.Context(), group, client.GroupSettings{}))
	}
	return &faults{fleet: cluster, client: c, box: box}
}

// pushAll pushes each update to both repositories while processes are being killed, and returns how
// long the pushes took. It returns when all nodes are running again.
func pushAll(t *testing.T, f *faults, updates []update) (hooked, plain []time.Duration) {
	var nodeFaults, senderFaults sync.WaitGroup
	kills := make(chan bool, 2) // buffered, so that the first kill and the kill of all nodes are never skipped
	nodeFaults.Go(func() {
		if err := f.killNodes(t.Context(), kills); err != nil {
			t.Error(err)
		}
	})
	defer nodeFaults.Wait()
	defer close(kills)
	ctx, spareSender := context.WithCancel(t.Context())
	senderFaults.Go(func() { f.killSenders(ctx, min(2*time.Second, time.Duration(len(updates))*10*time.Millisecond)) })
	defer spareSender()

	for i, u := range updates {
		switch {
		case i == len(updates)/2:
			kills <- true
		case i%killEvery == 3 && len(kills) == 0:
			kills <- false
		}
		if i == len(updates)-1 { // stop killing the sending process before the last push, because only a push restarts it
			spareSender()
			senderFaults.Wait()
		}
		if i%2 == 0 { // alternate the order, because background work from the first push slows the second
			hooked, plain = append(hooked, timePush(t, f.box, "hooked.git", u)), append(plain, timePush(t, f.box, "plain.git", u))
		} else {
			plain, hooked = append(plain, timePush(t, f.box, "plain.git", u)), append(hooked, timePush(t, f.box, "hooked.git", u))
		}
	}
	return hooked, plain
}

func timePush(t *testing.T, box sandbox, to string, u update) time.Duration {
	began := time.Now()
	if out := box.must(t, "git", "-C", "source.git", "push", "--quiet", "--force", box.path(to), strings.TrimPrefix(u.new, zeros)+":"+u.ref); out != "" {
		t.Errorf("the push of %+v printed: %s", u, out)
	}
	return time.Since(began)
}

// awaitWorkers waits until the applier has processed one packet per push, and the group "checkouts" has no packets left.
func awaitWorkers(t *testing.T, c *client.Client, a *applier, pushes int) {
	for last, done := "", false; !done; {
		testkit.Until(t, patience, 100*time.Millisecond, "progress after "+last, func() bool {
			applied, err := a.progress()
			testkit.NoError(t, err)
			b, err := c.GroupBacklog(t.Context(), "checkouts")
			if err != nil {
				return false
			}
			left, before := b.Waiting+b.InFlight+b.Delayed, last
			last, done = fmt.Sprintf("%d of %d applied, %d to check out", applied, pushes, left), applied >= pushes && left == 0
			return last != before
		})
	}
}

// checkLastTrees checks that the applier's final refs and trees equal those of the Git repository.
func checkLastTrees(t *testing.T, box sandbox, applied []update) {
	trees := map[string]string{}
	for _, u := range applied {
		if trees[u.ref] = u.tree; u.new == zeros {
			delete(trees, u.ref)
		}
	}
	pushed := map[string]string{}
	for line := range strings.Lines(box.must(t, "git", "-C", "hooked.git", "for-each-ref", "--format=%(refname) %(tree)%(*tree)")) {
		pushed[strings.Fields(line)[0]] = strings.Fields(line)[1]
	}
	testkit.Equal(t, "the refs' last trees", trees, pushed)
}

// checkCheckouts checks that `work --checkout` saw the tree of each push, in order. It returns the number of checkouts.
func checkCheckouts(t *testing.T, output string, want []update) (n int) {
	seen := map[string]bool{} // used to skip duplicates, because killing a node can cause a redelivery
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(output)), func(line string) (again bool) {
		again, seen[line] = seen[line], true
		return again
	})
	for i, u := range want {
		if u.new == zeros {
			continue
		}
		if line := fmt.Sprintln(i+1, u.tree); n == len(lines) || lines[n] != line {
			t.Fatalf("work --checkout: got %q, want %q", lines[n:min(n+1, len(lines))], line)
		}
		n++
	}
	testkit.Equal(t, "further checkouts", lines[n:], []string{})
	return n
}

func reportTimes(t *testing.T, hooked, plain []time.Duration) {
	added := make([]time.Duration, len(hooked))
	for i := range added {
		added[i] = hooked[i] - plain[i]
	}
	for i, times := range [][]time.Duration{plain, hooked, added} {
		slices.Sort(times)
		t.Logf("%-28s median %6.1f ms, p99 %6.1f ms", []string{"a push without the hook:", "a push with the hook:", "added, pair by pair:"}[i],
			times[len(times)/2].Seconds()*1000, times[len(times)*99/100].Seconds()*1000)
	}
}
