//go:build linux

package pushes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// update describes one push and its resulting tree. The tree is empty if the push deletes the ref.
type update struct{ ref, old, new, tree string }

// applier is a worker that rebuilds the Git trees from the packets alone. It applies each diff to the tree
// that it has computed for the diff's base. It checks that packet N produces the same result as push N.
type applier struct {
	box   sandbox
	want  []update
	trees map[string]string // the computed tree of each commit

	mu          sync.Mutex
	applied     []update // the applied updates, in sequence order
	redelivered int
	err         error
}

func (a *applier) handle(_ context.Context, d *client.Delivery) error {
	next, _ := a.progress()
	u, err := a.apply(d)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err != nil:
		a.err = cmp.Or(a.err, fmt.Errorf("apply packet %d, %v: %w", d.Sequence, d.Metadata, err))
	case int(d.Sequence) <= next: // a redelivery, because a killed node has lost the settlement
		a.redelivered++
	case int(d.Sequence) > next+1:
		a.err = cmp.Or(a.err, fmt.Errorf("packet %d was delivered after packet %d", d.Sequence, next))
	case next == len(a.want) || u != a.want[next]:
		a.err = cmp.Or(a.err, fmt.Errorf("packet %d:\n got %+v\nwant %+v", d.Sequence, u, a.want[next:min(next+1, len(a.want))]))
	default:
		a.applied = append(a.applied, u)
	}
	return nil
}

func (a *applier) apply(d *client.Delivery) (u update, err error) {
	m := d.Metadata
	if u = (update{ref: m["ref"], old: m["old"], new: m["new"]}); m["commit"] == "" {
		return u, nil
	}
	from := "--empty"
	if m["base"] != "" {
		if from = a.trees[m["base"]]; from == "" {
			return u, errors.New("no earlier packet has led to its base")
		}
	}
	diff, err := d.Decoded()
	if err != nil {
		return u, err
	}
	script := `cd applied.git; git read-tree "$0"; [ "$1" = 0 ] || git apply --cached --whitespace=nowarn; git write-tree`
	u.tree, err = a.box.run(diff, "sh", "-ec", script, from, fmt.Sprint(len(diff)))
	a.trees[m["commit"]] = u.tree
	return u, err
}

func (a *applier) progress() (applied int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.applied), a.err
}

func startApplier(t *testing.T, box sandbox, c *client.Client, group string, want []update) *applier {
	box.must(t, "git", "init", "--quiet", "--bare", "applied.git")
	a := &applier{box: box, want: want, trees: map[string]string{}}
	var working sync.WaitGroup
	working.Go(func() {
		if err := c.Work(t.Context(), group, a.handle); err != nil && t.Context().Err() == nil {
			t.Errorf("the applier: %v", err)
		}
	})
	t.Cleanup(working.Wait)
	return a
}

// startCheckouts runs `work --checkout` until the test ends. The worker has no Git origin to fetch
// from. For each packet, its command prints the sequence and the id of the checked-out Git tree.
func startCheckouts(t *testing.T, box sandbox, waystation string, worker production.User, group string) (stdout, stderr *testkit.Buffer) {
	cmd := box.command(waystation, "work", "--group", group, "--checkout", "--",
		"sh", "-ec", `git add --all; echo "$WAYSTATION_SEQUENCE $(git write-tree)"`)
	cmd.Env = append(cmd.Env, worker.Variables()...)
	stdout, stderr = &testkit.Buffer{}, &testkit.Buffer{}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = stdout, stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
	return stdout, stderr
}
