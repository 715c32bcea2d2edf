package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

type testHome struct {
	*testing.T
	home *Home
}

func newPlace(t *testing.T) testHome {
	t.Helper()
	h, err := OpenHome(t.TempDir())
	testkit.NoError(t, err)
	return testHome{t, h}
}

// runs writes the entry of a node in this process whose gossip port answers.
func (p testHome) runs(n int, cluster meta.ClusterID) local.NodeInfo {
	p.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = l.Close() })
	e := local.NodeInfo{Cluster: "c", NodeID: nodeID(n).String(), DataDir: p.TempDir(), Gossip: l.Addr().String()}
	if !cluster.IsZero() {
		e.ClusterID = cluster.String()
	}
	p.write(e)
	return e
}

func (p testHome) write(e local.NodeInfo) {
	p.Helper()
	if err := p.home.Write(e); err != nil {
		p.Fatal(err)
	}
}

// decides calls Decide, and cancels it as soon as it would wait.
func (p testHome) decides(self Self) (*Decision, error) {
	ctx, cancel := context.WithCancel(p.Context())
	defer cancel()
	p.home.beforeWait = cancel
	if self.DataDir == "" {
		self.DataDir = p.TempDir() // beside the other nodes' folders
	}
	d, err := p.home.Decide(ctx, "c", self)
	if err == nil {
		p.Cleanup(func() { _ = d.Done(nil) })
	}
	return d, err
}

var self = Self{Node: nodeID(9)}

func TestDecide(t *testing.T) {
	red, blue := meta.ClusterID{1}, meta.ClusterID{2}
	old := self
	old.Cluster = red
	elsewhere := Self{Node: self.Node, DataDir: filepath.Join(t.TempDir(), "data")}
	moved := elsewhere
	moved.Cluster = red
	for name, c := range map[string]struct {
		made   []meta.ClusterID
		self   Self
		choice Choice
		nodes  int
		err    error
	}{
		"nobody":                     {nil, self, Bootstrap, 0, nil},
		"one that has no cluster":    {[]meta.ClusterID{{}}, self, Bootstrap, 0, nil},
		"a cluster":                  {[]meta.ClusterID{red, {}, red}, self, Join, 2, nil},
		"another project":            {[]meta.ClusterID{red}, elsewhere, Bootstrap, 0, nil},
		"own data, elsewhere":        {[]meta.ClusterID{red}, moved, Resume, 1, nil},
		"two clusters":               {[]meta.ClusterID{red, blue}, self, 0, 0, ErrSeveralClusters},
		"own data, nobody":           {nil, old, Resume, 0, nil},
		"own data, its cluster":      {[]meta.ClusterID{red}, old, Resume, 1, nil},
		"own data, both":             {[]meta.ClusterID{red, blue}, old, Resume, 1, nil},
		"own data, the other alone":  {[]meta.ClusterID{blue}, old, Resume, 0, nil},
		"own data, one without":      {[]meta.ClusterID{{}}, old, Resume, 0, nil},
		"own id in a running copy":   {[]meta.ClusterID{8: red}, self, 0, 0, ErrCopied},
		"own data, in use by a copy": {[]meta.ClusterID{8: red}, old, 0, 0, ErrCopied},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlace(t)
			for i, id := range c.made {
				if len(c.made) < 9 || i == 8 {
					p.runs(i, id)
				}
			}
			s := c.self
			if len(c.made) == 9 {
				s.Node = nodeID(8)
			}
			d, err := p.decides(s)
			if !errors.Is(err, c.err) || err == nil && (d.Choice != c.choice || len(d.Nodes) != c.nodes || len(d.GossipAddresses()) != c.nodes) {
				t.Fatalf("%+v, %v", d, err)
			}
			if err != nil && !strings.Contains(err.Error(), "--") {
				t.Errorf("no remedy in %v", err)
			}
		})
	}
}

func TestOneIsFirstAndGivesItBack(t *testing.T) {
	p := newPlace(t)
	a, err := p.decides(self)
	if err != nil || a.Choice != Bootstrap {
		t.Fatal(a, err)
	}
	other := Self{Node: nodeID(1)}
	if d, err := p.decides(other); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "creating the cluster") {
		t.Fatalf("a second one: %v %v", d, err)
	}
	if d, err := p.home.Decide(t.Context(), "another name", other); err != nil || d.Choice != Bootstrap || d.Done(nil) != nil {
		t.Fatalf("another cluster name: %v %v", d, err)
	}
	if err := a.Done(&local.NodeInfo{NodeID: nodeID(9).String(), Cluster: "c"}); err == nil {
		t.Fatal("a cluster without an id was announced")
	}
	b, err := p.decides(other)
	if err != nil || b.Choice != Bootstrap {
		t.Fatal("after a failed bootstrap:", b, err)
	}
	for range 2 {
		testkit.NoError(t, b.Done(nil))
	}
}

// Another node may create the cluster and release the lock between this node's first check and its
// taking the lock.
func TestMadeBetweenLookAndLock(t *testing.T) {
	p := newPlace(t)
	p.home.beforeLock = func() {
		p.home.beforeLock = nil
		p.runs(1, meta.ClusterID{1})
	}
	if d, err := p.decides(self); err != nil || d.Choice != Join || len(d.Nodes) != 1 {
		t.Fatal(d, err)
	}
	if l, err := storage.LockDir(nil, p.home.bootstrapLockDir("c")); err != nil || l.Close() != nil {
		t.Fatal("the lock was kept:", err)
	}
}

// Stale entries are harmless: those without a process, and those whose process id now belongs to a
// program that has neither the port nor the data folder.
func TestStaleEntries(t *testing.T) {
	p := newPlace(t)
	closed, err := freeport.Addr()
	testkit.NoError(t, err)
	data := t.TempDir()
	p.write(local.NodeInfo{Cluster: "c", NodeID: nodeID(1).String(), ClusterID: meta.ClusterID{1}.String(), DataDir: data, Gossip: closed})
	path := filepath.Join(p.home.nodesDir("c"), nodeID(2).String()+local.NodeFileSuffix)
	gone := `{"pid": 2147483600, "host": "` + p.home.Host + `", "cluster": "c", "cluster_id": "` + meta.ClusterID{1}.String() + `", "gossip": "127.0.0.1:1"}`
	for name, text := range map[string]string{path: gone, filepath.Join(p.home.nodesDir("c"), "broken.json"): "{"} {
		testkit.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
	if d, err := p.decides(self); err != nil || d.Choice != Bootstrap {
		t.Fatal(d, err)
	}
	if Exists(path) {
		t.Error("the entry of a process that is gone is still there")
	}
}

// A node that holds its data folder and does not answer is neither joined, nor is
// a second cluster made beside it.
func TestSilentNode(t *testing.T) {
	p := newPlace(t)
	e := p.runs(1, meta.ClusterID{1})
	lock, err := storage.LockDir(nil, e.DataDir)
	testkit.NoError(t, err)
	e.Gossip = "127.0.0.1:1"
	p.write(e)
	if d, err := p.decides(self); !errors.Is(err, errUnresponsive) || !strings.Contains(err.Error(), e.DataDir) {
		t.Fatal(d, err)
	}
	testkit.NoError(t, lock.Close())
	if d, err := p.decides(self); err != nil || d.Choice != Bootstrap {
		t.Fatal(d, err)
	}
}

func TestRemoveIsForOnesOwn(t *testing.T) {
	p := newPlace(t)
	e := p.runs(1, meta.ClusterID{1})
	if all, err := p.home.ClusterNodes(t.Context(), "c"); err != nil || len(all) != 1 || all[0].PID != os.Getpid() {
		t.Fatal(all, err)
	}
	if !p.home.AddressInUse(strings.Replace(e.Gossip, "127.0.0.1", "localhost", 1)) || p.home.AddressInUse("127.0.0.1:1") {
		t.Error("Serves is wrong")
	}
	id, _ := identity.ParseNodeID(e.NodeID)
	path := filepath.Join(p.home.nodesDir("c"), e.NodeID+local.NodeFileSuffix)
	mine, err := os.ReadFile(path)
	testkit.NoError(t, err)
	theirs := strings.Replace(string(mine), `"host": "`, `"host": "not-`, 1)
	testkit.NoError(t, os.WriteFile(path, []byte(theirs), 0o600))
	if err := p.home.Remove("c", id); err != nil || !Exists(path) {
		t.Fatal("another one's entry was removed", err)
	}
	testkit.NoError(t, os.WriteFile(path, mine, 0o600))
	for range 2 {
		if err := p.home.Remove("c", id); err != nil || Exists(path) {
			t.Fatal("still there", err)
		}
	}
}

func TestHomeIsPrivate(t *testing.T) {
	dir := t.TempDir()
	testkit.NoError(t, os.Chmod(dir, 0o777))
	if _, err := OpenHome(dir); err == nil || !strings.Contains(err.Error(), "chmod") {
		t.Fatalf("a folder that all may write: %v", err)
	}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	h, err := OpenHome("")
	testkit.NoError(t, err)
	if runtime.GOOS == "linux" && !strings.HasPrefix(h.Dir, os.Getenv("XDG_CACHE_HOME")) {
		t.Errorf("not in the user's cache folder: %s", h.Dir)
	}
	t.Setenv("XDG_CACHE_HOME", "")
	t.Setenv("HOME", "")
	t.Setenv("TMPDIR", t.TempDir())
	if got := testkit.Must(OpenHome("")).Dir; !strings.Contains(got, "waystation") {
		t.Errorf("without a home: %s", got)
	}
}

func TestDecideFailsAtOnceInAnUnusableFolder(t *testing.T) {
	for name, file := range map[string]func(*Home) string{
		"the cluster's folder": func(h *Home) string { return h.clusterDir("c") },
		"the lock's folder":    func(h *Home) string { return h.bootstrapLockDir("c") },
	} {
		p := newPlace(t)
		putJSON(t, file(p.home), nil)
		d, err := p.decides(self)
		testkit.Prints(t, name+" is a file", "true true false", d == nil, err != nil, errors.Is(err, context.Canceled))
	}
	p := newPlace(t)
	testkit.NoError(t, errors.Join(os.Mkdir(p.home.clusterDir("c"), 0o700), os.Chmod(p.home.clusterDir("c"), 0o777)))
	_, err := p.decides(self)
	testkit.Prints(t, "others may write to the cluster's folder", "true", strings.Contains(fmt.Sprint(err), "chmod 700"))
}

func TestCanceledDecideStartsNoCluster(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	d, err := newPlace(t).home.Decide(ctx, "c", self)
	testkit.Prints(t, "no decision, canceled", "true true", d == nil, errors.Is(err, context.Canceled))
}

func TestRunningNodesDecideWithoutTheBootstrapLock(t *testing.T) {
	p := newPlace(t)
	if _, err := p.decides(Self{Node: nodeID(2)}); err != nil { // holds the lock
		t.Fatal(err)
	}
	p.runs(1, meta.ClusterID{1})
	d, err := p.decides(self)
	if err != nil || d.Choice != Join {
		t.Errorf("another node: %+v, %v", d, err)
	}
	_, err = p.decides(Self{Node: nodeID(1)})
	testkit.Prints(t, "a copy", "true", errors.Is(err, ErrCopied))
}

func TestCopyThatStartsBeforeTheLockIsTakenIsRefused(t *testing.T) {
	p := newPlace(t)
	p.home.beforeLock = func() { p.runs(9, meta.ClusterID{}) }
	_, err := p.decides(self)
	testkit.Prints(t, "refused, lock kept", "true false", errors.Is(err, ErrCopied), isDataDirLocked(p.home.bootstrapLockDir("c")))
}
