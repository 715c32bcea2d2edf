package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/cluster/discovery"
	"github.com/waystation/waystation/cluster/gossip"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/version"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

func TestOnlyLoopbackNodesLookOnTheirMachine(t *testing.T) {
	for _, cfg := range []config.Config{
		{Join: "none", Gossip: "localhost:1", Peer: "localhost:2"},
		{Join: "auto", Gossip: ":1", Peer: "localhost:2"},
		{Join: "auto", Gossip: "localhost:1", Peer: ":2"},
	} {
		f, err := newBootstrapper(&cfg, noLog())
		testkit.NoError(t, err)
		testkit.Equal(t, "home", f.home, nil)
	}
}

// useTemporaryHome replaces the folder in which this machine's nodes find each other.
func useTemporaryHome(t *testing.T) *discovery.Home {
	dir := t.TempDir()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, dir)
	}
	home, err := discovery.OpenHome("")
	testkit.NoError(t, err)
	return home
}

func configWith(t *testing.T, flags ...string) *config.Config {
	cfg, err := config.Load(flags, func(string) (string, bool) { return "", false })
	testkit.NoError(t, err)
	return &cfg
}

func TestSecondNodeTakesTheNextFolderUnlessItIsNamed(t *testing.T) {
	useTemporaryHome(t)
	dir := filepath.Join(t.TempDir(), "data")
	first, err := storage.LockDir(nil, dir)
	testkit.NoError(t, err)
	defer first.Close()
	for _, flags := range [][]string{nil, {"--data-dir", dir}, {"--join", "none"}} {
		bs, err := newBootstrapper(configWith(t, flags...), noLog())
		testkit.NoError(t, err)
		got, lock, err := bs.lockDataDir(nil, dir)
		if flags != nil {
			testkit.Equal(t, fmt.Sprint("locked with ", flags), errors.Is(err, storage.ErrLocked), true)
			continue
		}
		testkit.NoError(t, err)
		testkit.Equal(t, "folder", got, dir+"-2")
		testkit.NoError(t, lock.Close())
	}
}

// closeCounter is a port that can only be closed.
type closeCounter struct {
	net.Listener
	closed *int
}

func (c closeCounter) Close() error {
	*c.closed++
	return nil
}

func TestSecondNodeReturnsToItsLastPortsUnlessTheyAreNamed(t *testing.T) {
	home := useTemporaryHome(t)
	defaults := configWith(t)
	taken := []string{defaults.Listen, defaults.HTTP, defaults.Peer}
	claim, err := home.ClaimPorts(taken)
	testkit.NoError(t, err)
	defer claim.Close()
	dir := t.TempDir()
	testkit.NoError(t, local.WriteEndpoints(&local.Endpoints{DataDir: dir, Addresses: local.Addresses{GRPC: "127.0.0.1:1", HTTP: "127.0.0.1:2", Peer: "127.0.0.1:4"}}))

	for flag, want := range map[string][]string{
		"--zone=a": {"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:4"}, "--listen=" + defaults.Listen: nil,
		"--http=" + defaults.HTTP: {"127.0.0.1:1"}, "--peer=" + defaults.Peer: {"127.0.0.1:1", "127.0.0.1:2"},
	} {
		var opened []string
		closed := 0
		cfg := configWith(t, flag, "--data-dir", dir)
		_, err := openPorts(t.Context(), cfg, resourcePlan{}, &bootstrapper{cfg: cfg, home: home}, &Network{
			ListenGossip: gossip.Isolated,
			Listen: func(address string) (net.Listener, error) {
				if slices.Contains(taken, address) {
					return nil, syscall.EADDRINUSE
				}
				opened = append(opened, address)
				return closeCounter{closed: &closed}, nil
			},
		})
		testkit.Equal(t, flag, []any{opened, err == nil}, []any{want, len(want) == 3})
		if err == nil {
			continue
		}
		name, _, _ := strings.Cut(flag, "=")
		testkit.Equal(t, err.Error(), strings.Contains(err.Error(), name), true)
		testkit.Equal(t, "earlier ports that are closed again", closed, len(opened))
	}
}

func TestRunningNodeIsListedForTools(t *testing.T) {
	home := useTemporaryHome(t)
	w := newWatchedRun(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w.onBanner = func() error {
		defer cancel()
		e, err := local.ReadEndpoints(w.cfg.DataDir)
		testkit.NoError(t, err)
		at, id := w.node.member.Addresses(), w.node.stores.id.Node.String()
		testkit.Equal(t, "endpoints", *e, local.Endpoints{
			PID: os.Getpid(), Name: "self", Cluster: "fixture", NodeID: id, Version: version.String(), DataDir: w.cfg.DataDir, StartedAt: e.StartedAt,
			Addresses: local.Addresses{GRPC: at.GRPC, HTTP: at.HTTP, Gossip: at.Gossip, Peer: at.Peer},
		})
		testkit.Equal(t, "has a start time", e.StartedAt.IsZero(), false)
		host, _ := os.Hostname()
		testkit.Equal(t, "list", home.Running(), []local.NodeInfo{{
			Cluster: "fixture", ClusterID: w.node.meta.View().Cluster.ID.String(), NodeID: id, Name: "self", DataDir: w.cfg.DataDir,
			GRPC: at.GRPC, HTTP: at.HTTP, Gossip: at.Gossip, Peer: at.Peer, PID: os.Getpid(), Host: host,
		}})
		return nil
	}
	testkit.NoError(t, w.finish(ctx, t))
	testkit.Equal(t, "list after the stop", home.Running(), nil)
}

// A node that cannot see the others must not create a second cluster.
func TestLostDiscoveryFolderFailsTheStart(t *testing.T) {
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		dir := filepath.Join(t.TempDir(), "home")
		home, err := discovery.OpenHome(dir)
		testkit.NoError(t, err)
		testkit.NoError(t, errors.Join(os.Remove(dir), os.WriteFile(dir, nil, 0o600)))
		bs := &bootstrapper{cfg: f.cfg, home: home}
		testkit.Equal(t, "claim fails, start fails", []bool{bs.claimPorts() != nil, testkit.ErrorOf(bs.joinOrCreateCluster(f.ctx, f.member)) != nil}, []bool{true, true})
		testkit.Equal(t, "other nodes", bs.localGossipAddresses(identity.NodeID{1})(f.ctx), nil)
	})
}

// lockedFolder returns the data folder of a running node. Such a node stays listed even if it misses a probe.
func lockedFolder(t *testing.T) string {
	dir := t.TempDir()
	lock, err := storage.LockDir(nil, dir)
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, lock.Close()) })
	return dir
}

func TestMemberStartsBesideAnotherClusterOfItsName(t *testing.T) {
	t.Parallel()
	f := startFixture(t)
	home, err := discovery.OpenHome(filepath.Join(t.TempDir(), "home"))
	testkit.NoError(t, err)
	at := f.member.Addresses().Gossip // answers for the other nodes
	for n := range byte(3) {
		testkit.NoError(t, home.Write(local.NodeInfo{Cluster: "fixture", ClusterID: meta.ClusterID{1}.String(), NodeID: identity.NodeID{n + 1}.String(), DataDir: lockedFolder(t), Gossip: at}))
	}
	bs := &bootstrapper{cfg: f.cfg, home: home}
	eventually(t, "two other nodes", func() bool { return slices.Equal(bs.localGossipAddresses(identity.NodeID{1})(f.ctx), []string{at, at}) })
	got, err := bs.joinOrCreateCluster(f.ctx, f.member)
	testkit.Equal(t, "its own cluster", []any{got.Cluster, err}, []any{f.member.Membership().Cluster, nil})
}
