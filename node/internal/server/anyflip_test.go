package server_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/server"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/storagetest"
)

var (
	flipCount = flag.Int("flips", 4, "bits that TestFlippedBitAnywhere flips, or sectors that it loses, each in a copy of a data folder")
	flipFirst = flag.Int("flips.first", 0, "the first of them")
)

// TestFlippedBitAnywhere flips a bit in any file of a data folder, or loses the sector around it,
// before a start or while the node runs. The damage must be detected or harmless: everything
// acknowledged to clients still holds, also after another restart, except where the node reports
// damage.
func TestFlippedBitAnywhere(t *testing.T) {
	t.Parallel()
	folders := stockedFolders{}
	became := map[string]int{}
	for i := *flipFirst; i < *flipFirst+*flipCount; i++ {
		from := folders.forCase(t, i)
		x := &bitFlip{t: t, dir: filepath.Join(t.TempDir(), "waystation-data"), books: from.books.copy(), hooks: from.hooks, running: i%2 == 1}
		if i%4 >= 2 {
			x.sectors = storagetest.NewBadSectors(vfs.Default)
		}
		testkit.NoError(t, os.CopyFS(x.dir, os.DirFS(from.dir)))
		x.draw(rand.New(rand.NewPCG(uint64(i), 4)), filesOf(t, from.dir))
		what := x.runTwice()
		t.Logf("flip %d, %v, %v: %s", i, from, x, what)
		became[what]++
		if t.Failed() {
			t.FailNow()
		}
		testkit.NoError(t, os.RemoveAll(x.dir))
	}
	t.Logf("of %d flipped bits: %v", *flipCount, became)
}

// stockedFolder is a data folder that stock has filled. Each case of a test runs on a copy.
type stockedFolder struct {
	dir   string
	hooks server.Hooks
	books *packetLedger
}

func (f *stockedFolder) String() string {
	if f.hooks.LogBytes > 0 {
		return "detached entries"
	}
	return "plain log"
}

// stockedFolders has a folder for each limit on the log's size.
type stockedFolders map[int64]*stockedFolder

// forCase returns the folder of a test's i-th case. In every third case, the log is so small that entries are detached.
func (all stockedFolders) forCase(t *testing.T, i int) *stockedFolder {
	t.Helper()
	var hooks server.Hooks
	if i%3 == 1 {
		hooks.LogBytes = 192 << 10
	}
	if all[hooks.LogBytes] == nil {
		dir := dataDir(t)
		all[hooks.LogBytes] = &stockedFolder{dir, hooks, stock(t, dir, hooks)}
		if hooks.LogBytes > 0 && !hasDetachedEntries(t, dir) {
			t.Fatal("the small log has detached no entry")
		}
	}
	return all[hooks.LogBytes]
}

// hasDetachedEntries reads the state of a stopped node.
func hasDetachedEntries(t *testing.T, dir string) bool {
	t.Helper()
	state, err := storage.OpenState(storage.DefaultStateConfig(filepath.Join(dir, "state")))
	testkit.NoError(t, err)
	defer state.Close()
	for p := range repository.PartitionID(testConfig(dir).Partitions) {
		if len(testkit.Must(repository.DetachedEntries{Partition: p, State: applied.Reader(state)}.Ranges())) > 0 {
			return true
		}
	}
	return false
}

// stock fills a data folder with every kind of data: packets in the log and in the spill, settled
// packets, leases and ids.
func stock(t *testing.T, dir string, hooks server.Hooks) *packetLedger {
	t.Helper()
	b := openBooks(12)
	fill := func(n *node) {
		for _, repo := range b.names() {
			testkit.NoError(t, b.send(t.Context(), n, repo, 20))
		}
	}
	var engine *cluster.Engine
	hooks.OnEngineStart = func(e *cluster.Engine) { engine = e }
	n := startWith(t, dir, hooks)
	fill(n)
	for range 4 {
		testkit.NoError(t, b.work(t.Context(), n, 30))
	}
	for g := range storage.RaftGroupID(n.partitions()) {
		// A backup spills the payloads that it refers to.
		testkit.NoError(t, n.export(t.Context(), uint32(g)+1, func(*waystationv1.ExportGroupResponse) error { return nil }))
	}
	await(t, "the log to be truncated", func() bool {
		engine.ReclaimSpace()
		return engine.Status(1).First > 2
	})
	n.stop()
	n = startWith(t, dir, hooks)
	fill(n)
	n.pull("ci", `{"max":5,"worker":"w"}`)
	n.stop()
	return b
}

func (n *node) partitions() int { return len(n.describe().GetPartitions()) }

// writtenFile is a file up to its last byte that is not 0.
type writtenFile struct {
	name string
	size int
}

func filesOf(t *testing.T, dir string) (files []writtenFile) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		if size := len(strings.TrimRight(string(data), "\x00")); size > 0 {
			files = append(files, writtenFile{name, size})
		}
		return err
	})
	if err != nil || len(files) < 8 {
		t.Fatalf("files of a data folder: %v, %v", files, err)
	}
	return files
}

// bitFlip is a bit that flips in a copy of a data folder.
type bitFlip struct {
	t       *testing.T
	dir     string
	books   *packetLedger
	hooks   server.Hooks
	running bool // the node runs meanwhile
	file    string
	at      int
	bit     int
	sectors *storagetest.BadSectors // loses the sector instead; nil: it is a bit
}

func (x *bitFlip) launch() *node {
	hooks := x.hooks
	if x.sectors != nil {
		hooks.Disk = x.sectors
	}
	return launch(x.t, x.dir, hooks)
}

func (x *bitFlip) String() string {
	when := "before a start"
	if x.running {
		when = "under a running node"
	}
	if x.sectors != nil {
		return fmt.Sprintf("the sector of byte %d of %s, %s", x.at, x.file, when)
	}
	return fmt.Sprintf("bit %d of byte %d of %s, %s", x.bit, x.at, x.file, when)
}

// draw picks a random file half of the time, and otherwise a random byte of all files, most of
// which are in a few large ones.
func (x *bitFlip) draw(rng *rand.Rand, files []writtenFile) {
	f := files[rng.IntN(len(files))]
	if rng.IntN(2) == 0 {
		all := 0
		for _, some := range files {
			if all += some.size; rng.IntN(all) < some.size {
				f = some
			}
		}
	}
	x.file, x.at, x.bit = f.name, rng.IntN(f.size), rng.IntN(8)
}

func (x *bitFlip) do() {
	if x.sectors != nil {
		x.sectors.MakeUnreadable(filepath.Join(x.dir, x.file), int64(x.at), int64(x.at)+1)
		return
	}
	f, err := os.OpenFile(filepath.Join(x.dir, x.file), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return // the node has removed it since
	}
	b := make([]byte, 1)
	if err == nil {
		_, err = f.ReadAt(b, int64(x.at))
	}
	b[0] ^= 1 << x.bit
	if err == nil {
		_, err = f.WriteAt(b, int64(x.at))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		x.t.Fatal(err)
	}
}

// runTwice runs the node twice, and returns the effect of the flip.
func (x *bitFlip) runTwice() string {
	became := "harmless"
	if !x.running {
		x.do()
	}
	for life := range 2 {
		n := x.launch()
		if err := n.serves(); err != nil {
			x.requireNamed(err)
			return "start refused"
		}
		if x.running && life == 0 {
			x.do()
		}
		damage := x.books.audit(n)
		// Background work can find the damage at any moment, and then ends the node.
		described, unanswered := n.rpc.DescribeCluster(x.t.Context(), &waystationv1.DescribeClusterRequest{})
		n.cancel()
		if err := n.end(); err != nil {
			x.requireNamed(err)
			return "node ended"
		}
		testkit.NoError(x.t, unanswered)
		state := described.GetNodes()[0].GetState()
		for repo, err := range damage {
			became = "packet damaged"
			if strings.HasPrefix(state, "quarantined") {
				became = "partition quarantined"
			} else if !strings.Contains(err.Error(), "damaged") {
				x.t.Errorf("%v: the node is %q, and %s is refused with: %v", x, state, repo, err)
			}
		}
	}
	return became
}

// requireNamed checks that a node that stops reports the damage.
func (x *bitFlip) requireNamed(err error) {
	if !errors.Is(err, storage.ErrCorrupt) && !errors.Is(err, storage.ErrFormat) {
		x.t.Errorf("%v: the node does not say that it is damaged: %v", x, err)
	}
}
