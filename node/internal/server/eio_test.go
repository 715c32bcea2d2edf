package server_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/server"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/faultfs"
)

var (
	faultCount = flag.Int("faults", int(faultKinds), "disks that fail under a node of TestFailingDisk")
	faultFirst = flag.Int("faults.first", 0, "the first of them")
)

// TestFailingDisk makes a node's disk return EIO at a random operation, once or permanently, while
// clients publish and work. No receipt may be given for data that is not durable: after a restart
// on a healthy disk without the unsynced writes, everything acknowledged must be there.
func TestFailingDisk(t *testing.T) {
	t.Parallel()
	folders := stockedFolders{}
	became := map[string]int{}
	for i := *faultFirst; i < *faultFirst+*faultCount; i++ {
		from, x := folders.forCase(t, i), newBadDisk(t, i)
		testkit.NoError(t, os.CopyFS(x.dir, os.DirFS(from.dir)))
		books := from.books.copy()
		what := x.runNode(books, from.hooks)
		t.Logf("fault %d, %v, %v: %s", i, from, x, what)
		became[fmt.Sprintf("%v: %s", x.kind, what)]++
		n := startWith(t, x.dir, from.hooks)
		if damage := books.audit(n); len(damage) > 0 {
			t.Errorf("after a restart on a good disk: %v", damage)
		}
		n.stop()
		if t.Failed() {
			t.FailNow()
		}
		testkit.NoError(t, os.RemoveAll(x.dir))
	}
	t.Logf("of %d disks: %v", *faultCount, became)
}

// faultKind is how a failingDisk fails.
type faultKind int

const (
	oneWrite faultKind = iota // one operation that changes the disk fails, the others do not
	allWrites
	oneRead
	allReads
	everything
	faultKinds
)

func (k faultKind) String() string {
	return [...]string{"one write fails", "writes fail", "one read fails", "reads fail", "all fails"}[k]
}

// failingDisk fails from its n-th operation of a kind on, counted from the start or from when the node serves.
type failingDisk struct {
	t    *testing.T
	dir  string
	kind faultKind
	late bool
	n    int64
	bad  atomic.Bool
	seen atomic.Int64
	hit  atomic.Pointer[errorfs.Op] // the first that failed
	dead atomic.Bool                // an operation failed after which nothing may be acknowledged
}

func newBadDisk(t *testing.T, i int) *failingDisk {
	rng := rand.New(rand.NewPCG(uint64(i), 5))
	x := &failingDisk{t: t, dir: filepath.Join(t.TempDir(), "waystation-data"), kind: faultKind(i) % faultKinds, late: rng.IntN(3) > 0}
	x.n = 1 + rng.Int64N(100) // a start has some dozens
	x.bad.Store(!x.late)
	return x
}

func (x *failingDisk) String() string {
	at := "never came to it"
	if op := x.hit.Load(); op != nil {
		at = op.Path[len(x.dir):]
	}
	when := "the start"
	if x.late {
		when = "work"
	}
	return fmt.Sprintf("%v from operation %d of %s on: %s", x.kind, x.n, when, at)
}

// MaybeError implements errorfs.Injector.
func (x *failingDisk) MaybeError(op errorfs.Op) error {
	read := op.Kind.ReadOrWrite() == errorfs.OpIsRead
	if !x.bad.Load() || !strings.HasPrefix(op.Path, x.dir) || read && x.kind < oneRead || !read && (x.kind == oneRead || x.kind == allReads) {
		return nil
	}
	n := x.seen.Add(1)
	if n < x.n || n > x.n && (x.kind == oneWrite || x.kind == oneRead) {
		return nil
	}
	x.hit.CompareAndSwap(nil, &op)
	switch op.Kind {
	case errorfs.OpCreate, errorfs.OpRename, errorfs.OpFileWrite, errorfs.OpFileWriteAt,
		errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
		x.dead.Store(true)
	}
	return &os.PathError{Op: "access", Path: op.Path, Err: syscall.EIO}
}

// runNode runs a node with clients on the disk, and returns the outcome.
func (x *failingDisk) runNode(b *packetLedger, hooks server.Hooks) string {
	lossy, err := faultfs.NewLossyFS(faultfs.LossyConfig{Dir: x.dir, Seed: uint64(x.n), WriteThroughPercent: 30})
	testkit.NoError(x.t, err)
	hooks.Disk = errorfs.Wrap(lossy, x)
	n := launch(x.t, x.dir, hooks)
	if err := n.serves(); err != nil {
		x.requireNamed(err)
		return "start refused"
	}
	x.bad.Store(true)
	x.load(n, b)
	if x.dead.Load() {
		x.requireNamed(n.end())
		return "node ended"
	}
	x.bad.Store(false)
	damage := b.audit(n)
	if err := n.ran(); err != nil {
		x.requireNamed(err)
		return "node ended"
	}
	if len(damage) > 0 { // allowed only if the node is ending: a flush of the state reads too
		x.t.Logf("%v: cannot be read, so the node must end: %v", x, damage)
		x.requireNamed(n.end())
		return "node ended"
	}
	n.stop()
	return "node went on"
}

// load reads, publishes and works until the node ends, or a while.
func (x *failingDisk) load(n *node, b *packetLedger) {
	ctx, cancel := context.WithCancel(x.t.Context())
	defer cancel()
	var clients sync.WaitGroup
	for _, repo := range b.names() {
		clients.Go(func() {
			for range 20 {
				_, _ = b.read(ctx, n, repo) // read itself reports wrong content
				if b.send(ctx, n, repo, 1) != nil && x.dead.Load() {
					return
				}
			}
		})
	}
	clients.Go(func() {
		for range 5 {
			if b.work(ctx, n, 20) != nil && x.dead.Load() {
				return
			}
		}
	})
	clients.Wait()
}

// requireNamed checks that a node that stopped names the disk as the cause.
func (x *failingDisk) requireNamed(err error) {
	op := x.hit.Load()
	if op == nil || !errors.Is(err, syscall.EIO) || errors.Is(err, storage.ErrCorrupt) {
		x.t.Errorf("%v: the node ended, and does not say that it was for the disk: %v", x, err)
	}
}
