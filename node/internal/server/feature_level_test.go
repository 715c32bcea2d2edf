package server_test

import (
	"fmt"
	"log/slog"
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
	"github.com/waystation/waystation/storage"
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
	n := startWith(t, dir, server.Hooks{FeatureLevel: feature.First})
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
	if _, err := n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{}); err == nil || refused.Load() == 0 || n.describe().GetFeatureLevel() != feature.First {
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

// An update leaves the level and the folders alone. An upgrade needs all nodes, marks every folder,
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
	startWith(t, dirs[0], server.Hooks{FeatureLevel: feature.WorkerRate}).stop()
	first := start(t, dirs[0])
	second, third := start(t, dirs[1], joining(first, "second")), start(t, dirs[2], joining(first, "third"))
	await(t, "three voters", func() bool { return replicated(first.describe(), 3) && first.describe().GetMoving() == "" })
	first.publish("acme/api", "x")
	if d := second.describe(); d.GetFeatureLevel() != 4 || d.GetSupportedFeatureLevel() != meta.Supported().Max || formats() != "6 6 6 " {
		t.Fatalf("after the update: level %d of %d, formats %s", d.GetFeatureLevel(), d.GetSupportedFeatureLevel(), formats())
	}

	third.stop()
	_, err := second.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{})
	if err == nil || !strings.Contains(err.Error(), "node third") || formats() != "6 6 6 " {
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
	await(t, "a refusal by the corrected rules", func() bool {
		status := second.http("POST", "/v1/repos/%20blank/packets", "x", nil)
		if status == http.StatusOK {
			t.Fatal("a partition still follows the old rules")
		}
		return status == http.StatusBadRequest
	})
}

func TestUpgradeNamesOlderNodesAndThenKeepsThemOut(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	startWith(t, dir, server.Hooks{FeatureLevel: feature.First}).stop()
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

func TestRequestsWithoutEffectKeepTheWayBack(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	startWith(t, dir, server.Hooks{FeatureLevel: feature.WorkerRecords}).stop()
	n := start(t, dir)
	n.publish("acme/api", "x", "Waystation-Packet-Id", "settled")
	(&eraseCluster{t: t, nodes: [3]*node{n}}).settle(&waystationv1.Settlement{Outcome: waystationv1.Outcome_DONE})
	var count struct{ Mark string }
	n.http("POST", "/v1/groups/ci/purge", "{}", &count)
	for _, x := range []struct {
		method, path, body string
		want               int
	}{
		{"DELETE", "/v1/repos/acme/api/packets/typo", "", http.StatusNotFound},
		{"DELETE", "/v1/repos/acme/api/packets/7?by=sequence", "", http.StatusNotFound},
		{"DELETE", "/v1/repos/acme/apu/packets/1?erase=true", "", http.StatusNotFound},
		{"DELETE", "/v1/repos/acme/api/packets/settled", "", http.StatusConflict},
		{"POST", "/v1/groups", `{"name":"ci","kinds":["a"]}`, http.StatusBadRequest},
		{"POST", "/v1/groups/ci/purge", `{"mark":"` + count.Mark + `"}`, http.StatusOK},
		{"POST", "/v1/groups/ci/resume", "", http.StatusOK},
		{"POST", "/v1/namespaces/default", `{"keep":"0s"}`, http.StatusOK},
		{"GET", "/v1/groups?counts=true", "", http.StatusOK},
		{"GET", "/v1/repos", "", http.StatusOK},
	} {
		var answer map[string]any
		if status := n.http(x.method, x.path, x.body, &answer); status != x.want || n.describe().GetFeatureLevel() != feature.WorkerRecords {
			t.Fatalf("%s %s: status %d, level %d: %v", x.method, x.path, status, n.describe().GetFeatureLevel(), answer)
		}
	}
	n.publish("acme/api", "x", "Waystation-Packet-Id", "waiting")
	if status := n.http("DELETE", "/v1/repos/acme/api/packets/waiting", "", nil); status != http.StatusOK || n.describe().GetFeatureLevel() != feature.Managed {
		t.Errorf("a cancel with an effect: status %d, level %d", status, n.describe().GetFeatureLevel())
	}
}

// tablesOfFormat11 stops a node, and returns its state's format, and whether meta has a record that came
// with format 11.
func (n *node) tablesOfFormat11() (format string, used bool) {
	n.t.Helper()
	n.stop()
	cfg := storage.DefaultStateConfig(filepath.Join(n.dir, "state"))
	cfg.Logger = slog.New(slog.DiscardHandler)
	state, err := storage.OpenState(cfg)
	testkit.NoError(n.t, err)
	defer state.Close()
	const conf = 0x0f // the only older table behind the schedules
	err = state.Scan([]byte{0xff, 0xff, 0x0d}, []byte{0xff, 0xff, 0xff}, func(k, _ []byte) bool { used = k[2] != conf; return !used })
	text, readErr := os.ReadFile(filepath.Join(cfg.Dir, "FORMAT"))
	if err != nil || readErr != nil {
		n.t.Fatal(err, readErr)
	}
	return strings.Fields(string(text))[2], used
}

// Changes and refusals go only to the audit file, so that the operator can still go back.
func TestLevel8StaysWithoutAKeyOrALimit(t *testing.T) {
	t.Parallel()
	dir, file := dataDir(t), filepath.Join(t.TempDir(), "audit")
	startWith(t, dir, server.Hooks{FeatureLevel: feature.Managed}).stop()
	h := keyHolder{t: t, n: start(t, dir, func(c *config.Config) { c.Security.AuditFile = file })}
	h.mustHTTP("POST /v1/groups", `{"name":"ci"}`, nil)
	h.mustHTTP("POST /v1/namespaces", `{"name":"acme"}`, nil)
	h.mustHTTP("POST /v1/namespaces/acme", `{"keep":"1h","limits":{"connections":0}}`, nil)
	h.mustHTTP("DELETE /v1/namespaces/acme", "", nil)
	h.with(apikey.New()).want("GET /v1/groups", "", codes.Unauthenticated)
	h.want("GET /v1/audit", "", codes.InvalidArgument, "upgrade")
	await(t, "the records in the file", func() bool {
		text, _ := os.ReadFile(file)
		return strings.Contains(string(text), "namespace delete") && strings.Contains(string(text), "unknown_key")
	})
	level := h.n.describe().GetFeatureLevel()
	if format, used := h.n.tablesOfFormat11(); level != feature.Managed || format != "10" || used {
		t.Errorf("level %d, format %s, new records %t", level, format, used)
	}
}

func TestKeyLimitAndUpgradeRaiseLevelManaged(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"key create", "namespace set", "upgrade"} {
		dir, file := dataDir(t), ""
		startWith(t, dir, server.Hooks{FeatureLevel: feature.Managed}).stop()
		if action == "key create" {
			file = keyFile(t, apikey.New())
		}
		h := keyHolder{t: t, n: start(t, dir, func(c *config.Config) { c.Security.AdminKeyFile = file })}
		level := uint32(feature.Keys)
		switch action {
		case "namespace set":
			h.mustHTTP("POST /v1/namespaces/default", `{"limits":{"connections":50}}`, nil)
		case "upgrade":
			level = meta.Supported().Max
			h.must("UpgradeCluster", "{}", nil)
		}
		await(t, "the level after "+action, func() bool { return h.n.describe().GetFeatureLevel() == level })
		h.awaitRecord("all=true", action, "")
		if format, used := h.n.tablesOfFormat11(); format != fmt.Sprint(level+2) || !used {
			t.Errorf("after %s: format %s, new records %t", action, format, used)
		}
	}
}

// An attempt that should not count still counts while an older node may hold the partition, because
// that node would stop at the new command.
func TestUnchargedWaitsForAllNodes(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]int{feature.StoredLevel: 2, feature.Uncharged: 1} {
		n := startWith(t, dataDir(t), server.Hooks{FeatureLevel: level})
		n.must("POST /v1/groups", `{"name":"g","backoff_base":"1ms","backoff_max":"1ms"}`, nil)
		n.publish("a", "x")
		token := n.take("g", 1, "")[0].LeaseToken
		n.must("POST /v1/groups/g/settle", `{"settlements":[{"repo_id":"a","sequence":1,"outcome":"retry","uncharged":true,"lease_token":`+token+`}]}`, nil)
		testkit.Equal(t, fmt.Sprint("the second attempt's number at level ", level), n.take("g", 1, "")[0].Attempt, want)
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
