package server_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// A node whose disk refuses the mark of its data folder goes on serving. The upgrade is refused until
// the disk accepts the mark.
func TestUpdateWhileTheStateCannotBeMarked(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	mark := filepath.Join(dir, "state", "FORMAT")
	format := func() string {
		text, err := os.ReadFile(mark)
		testkit.NoError(t, err)
		return strings.TrimSpace(string(text))
	}
	n := startWith(t, dir, server.Hooks{FeatureLevel: feature.Oldest})
	testkit.NoError(t, testkit.ErrorOf(n.startAt("g", "earliest")))
	n.stop()
	before := format()
	var refused atomic.Int64
	var healed atomic.Bool
	disk := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpCreate || !strings.HasPrefix(op.Path, mark) || healed.Load() {
			return nil
		}
		refused.Add(1)
		return &os.PathError{Op: "create", Path: op.Path, Err: syscall.ENOSPC}
	})
	n = startWith(t, dir, server.Hooks{Disk: errorfs.Wrap(vfs.Default, disk)})
	n.publish("acme/api", "x")
	if got := n.pullNow("g"); len(got) != 1 {
		t.Errorf("pulled %v", got)
	}
	if _, err := n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{}); err == nil || refused.Load() == 0 || n.describe().GetFeatureLevel() != feature.Oldest {
		t.Errorf("upgrade without the mark: %v", err)
	}
	if now := format(); now != before {
		t.Errorf("the mark is %q", now)
	}
	healed.Store(true)
	if _, err := n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{}); err != nil || format() == before {
		t.Errorf("upgrade: %v, mark %q", err, format())
	}
}

// An update leaves the level and the folders alone, whatever is used. An upgrade needs all nodes, marks every folder,
// and returns once the partitions follow the new rules.
func TestUpdateKeepsTheWayBackUntilTheUpgrade(t *testing.T) {
	t.Parallel()
	dirs := [3]string{dataDir(t), dataDir(t), dataDir(t)}
	formats := func() (all string) {
		for _, dir := range dirs {
			text, err := os.ReadFile(filepath.Join(dir, "state", "FORMAT"))
			testkit.NoError(t, err)
			all += strings.Fields(string(text))[2] + " "
		}
		return all
	}
	startWith(t, dirs[0], server.Hooks{FeatureLevel: feature.Oldest}).stop()
	first := start(t, dirs[0])
	second, third := start(t, dirs[1], joining(first, "second")), start(t, dirs[2], joining(first, "third"))
	await(t, "three voters", func() bool { return replicated(first.describe(), 3) && first.describe().GetMoving() == "" })
	first.publish("acme/api", "x", "Waystation-Packet-Id", "first")
	first.must("POST /v1/packets", `{"packets":[{"repo_id":"acme/api","text":"x","timer_in":"3600s"}]}`, nil)
	first.must("POST /v1/namespaces", `{"name":"acme"}`, nil)
	if d := second.describe(); d.GetFeatureLevel() != feature.Oldest || d.GetSupportedFeatureLevel() != meta.Supported().Max || formats() != "21 21 21 " {
		t.Fatalf("after the update: level %d of %d, formats %s", d.GetFeatureLevel(), d.GetSupportedFeatureLevel(), formats())
	}

	third.stop()
	_, err := second.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{})
	if err == nil || !strings.Contains(err.Error(), "node third") || formats() != "21 21 21 " {
		t.Fatalf("while a node is down: %v, formats %s", err, formats())
	}

	start(t, dirs[2], joining(first, "third"))
	await(t, "the upgrade", func() bool {
		resp, err := second.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{})
		return err == nil && resp.GetFeatureLevel() == meta.Supported().Max
	})
	if formats() != "22 22 22 " {
		t.Errorf("after the upgrade: formats %s", formats())
	}
	testkit.Equal(t, "another content under a known id", second.resend("POST", "/v1/repos/acme/api/packets", "y", nil, "Waystation-Packet-Id", "first"), http.StatusConflict)
}

func TestUpgradeNamesOlderNodesAndThenKeepsThemOut(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	startWith(t, dir, server.Hooks{FeatureLevel: feature.Oldest}).stop()
	n := start(t, dir)
	join := olderNodes(t, n)
	testkit.NoError(t, join(1, "older"))
	if _, err := n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{}); err == nil || !strings.Contains(err.Error(), "first update node older") {
		t.Errorf("beside an older node: %v", err)
	}
	n.removeOlder()
	if _, err := n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{}); err != nil {
		t.Errorf("without it: %v", err)
	}
	if err := join(2, "late"); err == nil || !strings.Contains(err.Error(), "update") {
		t.Errorf("an older node joins: %v", err)
	}
}

// Release 0.6.0 stored its default limit on depth in each stateful group.
func TestUpgradeRemovesTheStoredDefaultDepth(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := startWith(t, dir, server.Hooks{FeatureLevel: feature.EndlessChains - 1})
	n.must("POST /v1/groups", `{"name":"default","stateful":true,"max_depth":10000}`, nil)
	n.must("POST /v1/groups", `{"name":"chosen","stateful":true,"max_depth":50}`, nil)
	n.must("POST /v1/groups", `{"name":"stateless","max_depth":10000}`, nil)
	n.stop()
	n = start(t, dir)
	upgrade := func() { testkit.Must(n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{})) }
	upgrade()
	n.must("POST /v1/groups", `{"name":"later","stateful":true,"max_depth":10000}`, nil)
	upgrade()
	for name, want := range map[string]uint32{"default": 0, "chosen": 50, "stateless": 10_000, "later": 10_000} {
		resp := testkit.Must(n.rpc.ResolveGroup(t.Context(), &waystationv1.ResolveGroupRequest{Name: name}))
		testkit.Equal(t, name, resp.GetGroup().GetSettings().GetMaxDepth(), want)
	}
}

func TestClusterBelowTheOldestLevelIsRaisedBeforeItServes(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := startWith(t, dir, server.Hooks{FeatureLevel: feature.First})
	testkit.Equal(t, "level", n.describe().GetFeatureLevel(), feature.Oldest)
	testkit.Equal(t, "format", string(testkit.Must(os.ReadFile(filepath.Join(dir, "state", "FORMAT")))), "waystation state 21\n")
	n.publish("acme/api", "x")
}

// The first levels know no keys.
func TestClusterBelowTheOldestLevelStoresItsFirstKey(t *testing.T) {
	t.Parallel()
	key := apikey.New()
	keyed := func(c *config.Config) { c.Security.RequireKeys, c.Security.AdminKeyFile = true, keyFile(t, key) }
	root := keyHolder{t: t, n: startWith(t, dataDir(t), server.Hooks{FeatureLevel: feature.First}, keyed), key: key}
	await(t, "the cluster to store the first key", func() bool { return root.keys(`{"cluster":true}`)["admin-key-file"] != nil })
	root.with("").want("Publish", packetFor("r"), codes.Unauthenticated)
}
