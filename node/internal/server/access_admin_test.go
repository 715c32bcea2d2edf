package server_test

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
)

func TestNamespaceAdminCannotGrantMoreThanItHolds(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	acme := root.team("acme")
	root.team("other").create("theirs", grantRead)
	acme.create("eternal", grantAdmin+`,"limits":{"packets_per_second":100}`)
	acme.create("unlimited", grantPublish+`,"expires":"3600s"`)
	lead := acme.create("lead", grantAdmin+`,"expires":"86400s","limits":{"packets_per_second":100}`)

	const longer, more, cluster, other = "cannot grant a longer time", "cannot grant more than it holds", "for the whole cluster", "belongs to the namespace acme"
	for _, c := range []struct{ call, request, cause string }{
		{"CreateKey", `{"name":"k",` + grantRead + `,"expires":"90000s"}`, longer},
		{"CreateKey", `{"name":"k",` + grantRead + `,"expires":"0s"}`, longer},
		{"CreateKey", `{"name":"k",` + grantRead + `,"limits":{"packets_per_second":101}}`, more},
		{"CreateKey", `{"name":"k",` + grantRead + `,"limits":{"packets_per_second":0}}`, more},
		{"CreateKey", `{"name":"k",` + grantRead + `,"limits":{"burst":"30s"}}`, more},
		{"CreateKey", `{"name":"k",` + grantMonitor + `,"cluster":true}`, cluster},
		{"POST /v1/keys?cluster=true", `{"name":"k","allow":["admin"]}`, cluster},
		{"UpdateKey", `{"name":"lead","expires":"90000s"}`, longer},
		{"UpdateKey", `{"name":"lead","limits":{"packets_per_second":101}}`, more},
		{"RotateKey", `{"name":"lead","expires":"90000s"}`, longer},
		{"RotateKey", `{"name":"eternal"}`, longer},
		{"RotateKey", `{"name":"unlimited"}`, more},
		{"RevokeKey", `{"name":"admin-key-file","cluster":true}`, cluster},
		{"RequireKeys", `{"off":true}`, cluster},
		{"UpdateNamespace", `{"name":"acme","settings":{"limits":{"packets_per_second":1000}}}`, cluster},
		{"GetNamespace", `{"name":"other"}`, other},
		{"GET /v1/namespaces/missing", "", other},
	} {
		lead.want(c.call, c.request, codes.PermissionDenied, c.cause)
	}
	lead.in("other").want("CreateKey", `{"name":"k",`+grantRead+`}`, codes.PermissionDenied, other)
	lead.in("other").want("ListAudit", "", codes.PermissionDenied, other)
	lead.want("RevokeKey", `{"name":"theirs"}`, codes.NotFound)

	lead.create("heir", grantRead)
	keys := lead.keys("")
	if heir := keys["heir"]; len(keys) != 4 || heir.GetLimits().GetPacketsPerSecond() != 100 || !heir.GetExpiresAt().AsTime().Equal(keys["lead"].GetExpiresAt().AsTime()) {
		t.Errorf("want four keys, and heir with the limit and expiry of lead: %v", keys)
	}

	// The cluster's keys are stored in the default namespace, but are not that namespace's.
	local := root.create("local", grantAdmin)
	local.want("RevokeKey", `{"name":"admin-key-file"}`, codes.NotFound)
	if keys := local.keys(""); len(keys) != 1 {
		t.Errorf("the keys of the default namespace: %v", keys)
	}
}

func TestKeySeesNothingOfOtherNamespaces(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	rival := root.team("rival")
	rival.create("rival-key", grantAdmin).must("Publish", packetFor("rival-repo"), nil)
	rival.must("CreateGroup", `{"name":"rival-group"}`, nil)
	root.want("GET /v1/audit?all=true", "", codes.OK, "rival-group")
	for _, lead := range []keyHolder{root.team("acme").create("lead", grantAdmin), root.create("lead", grantAdmin)} {
		for _, call := range []string{
			"DescribeCluster", "ListNamespaces", "ListAudit", "ListKeys", "ListGroups", "ListRepositories", "ListWorkers",
			"GET /v1/cluster", "GET /v1/namespaces", "GET /v1/audit", "GET /v1/keys",
		} {
			if text := lead.want(call, "", codes.OK); strings.Contains(text, "rival") {
				t.Errorf("%s shows another namespace: %s", call, text)
			}
		}
		lead.want("GET /v1/audit", "", codes.OK, "key create")
	}
}

// A worker's error text may quote the packet.
func TestMonitorSeesNoErrorTexts(t *testing.T) {
	t.Parallel()
	acme := startKeyed(t).team("acme")
	acme.must("Publish", packetFor("r"), nil)
	var pulled waystationv1.PullResponse
	await(t, "a delivery", func() bool {
		acme.must("Pull", `{"group":"ci","wait_ms":5000}`, &pulled)
		return len(pulled.GetDeliveries()) > 0
	})
	acme.must("Settle", fmt.Sprintf(`{"group":"ci","settlements":[{"repo_id":"r","sequence":1,"lease_token":"%d","outcome":"RETRY","error":"card 4711","retry_after_ms":600000}]}`,
		pulled.GetDeliveries()[0].GetLeaseToken()), nil)
	acme.create("reader", grantRead).want("GetRepository", `{"repo_id":"r"}`, codes.OK, "card 4711")
	for _, h := range []keyHolder{acme.create("monitor", grantMonitor), acme.create("narrow", `"grant":{"allow":["monitor","read"],"repos":["web"]}`)} {
		h.want("GetRepository", `{"repo_id":"r"}`, codes.OK, "packet 1 failed 1 of 25 attempts")
		for call, request := range map[string]string{"GetRepository": `{"repo_id":"r"}`, "GET /v1/repos/r": "", "GET /v1/groups?counts=true": "", "GET /v1/repos": "", "GET /v1/workers": ""} {
			if text := h.want(call, request, codes.OK); strings.Contains(text, "card") {
				t.Errorf("%s shows an error text: %s", call, text)
			}
		}
	}
}

// A cluster that requires no keys still checks those that it is shown, and lets nobody plant one.
func TestOpenClusterManagesKeysOnlyWithAKey(t *testing.T) {
	t.Parallel()
	root := startKeyed(t, func(c *config.Config) { c.Security.RequireKeys = false })
	nobody := root.with("")
	for _, call := range []string{"CreateKey", "UpdateKey", "RotateKey", "RevokeKey", "ListKeys", "RequireKeys", "GET /v1/keys", "POST /v1/keys", "DELETE /v1/keys/k"} {
		nobody.want(call, "", codes.Unauthenticated, "always needs a key")
	}
	nobody.want("Publish", packetFor("r"), codes.OK)
	root.with("token of a proxy").want("Publish", packetFor("r"), codes.OK)
	root.with(apikey.New()).want("Publish", packetFor("r"), codes.Unauthenticated, "does not know this key")
	root.create("reader", grantRead).want("Publish", packetFor("r"), codes.PermissionDenied, "publish")
	nobody.want("CreateGroup", `{"name":"made-without-a-key"}`, codes.OK)
	nobody.want("Pull", `{"group":"made-without-a-key"}`, codes.OK)
}

func TestNeitherPullNorWorkCreatesAGroupWithAKey(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	for _, h := range []keyHolder{root, root.create("worker", `"grant":{"allow":["work"],"groups":["*"]}`)} {
		h.want("Pull", `{"group":"typo"}`, codes.NotFound, "`group create`")
		h.want("POST /v1/groups/typo/pull", "{}", codes.NotFound, "`group create`")
		h.want("Work", `{"open":{"group":"typo"}}`, codes.NotFound, "`group create`")
		h.do("Settle", `{"group":"typo","settlements":[{"repo_id":"r","sequence":1,"lease_token":1,"outcome":"DONE"}]}`)
		h.do("Renew", `{"group":"typo","leases":[{"repo_id":"r","lease_token":1}]}`)
		h.once("Call", `{"packet":{"repo_id":"r"},"group":"typo","wait_ms":1}`)
	}
	root.want("GET /v1/groups/typo", "", codes.NotFound)
}

func TestDeletingANamespaceDeletesItsKeys(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	old := root.team("acme").create("sender", grantPublish)
	stream := old.openPublish()
	root.must("DeleteNamespace", `{"name":"acme"}`, nil)
	wantStreamEnd(t, stream)
	if keys := root.team("acme").keys(""); len(keys) != 0 {
		t.Errorf("a new namespace of the same name has keys: %v", keys)
	}
	old.want("Publish", packetFor("r"), codes.Unauthenticated, "deleted namespace")
}

func TestKeyThatMayBackUpCannotBeNarrowed(t *testing.T) {
	t.Parallel()
	startKeyed(t).want("CreateKey", `{"name":"k","cluster":true,"grant":{"allow":["read"],"repos":["a"]}}`, codes.InvalidArgument, "all repositories")
}

// The restored node has no flag about keys.
func TestKeysSurviveRestoreWhichListsThem(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	acme := root.team("acme")
	sender, revoked := acme.create("sender", grantPublish), acme.create("gone", grantPublish)
	acme.must("RevokeKey", `{"name":"gone"}`, nil)
	root.must("RequireKeys", "", nil)
	dir, data := filepath.Join(t.TempDir(), "backup"), dataDir(t)
	reader := root.create("reader", grantRead+`,"cluster":true`)
	testkit.NoError(t, testkit.ErrorOf(backup.Write(reader.context(t.Context()), dir, root.n.export, func(backup.File) {})))
	root.n.stop()
	restored, err := backup.Restore(t.Context(), dir, backup.RestoreOptions{DataDir: data, Node: "test", Logger: slog.New(slog.DiscardHandler)})
	testkit.NoError(t, err)
	var listed []string
	for _, k := range restored.Keys {
		listed = append(listed, k.GetNamespace()+"/"+k.GetName())
	}
	if slices.Sort(listed); !slices.Equal(listed, []string{"/admin-key-file", "/reader", "acme/sender"}) {
		t.Errorf("restore lists %q", listed)
	}
	n := start(t, data)
	sender.at(n).want("Publish", packetFor("r"), codes.OK)
	revoked.at(n).want("Publish", packetFor("r"), codes.Unauthenticated, "revoked")
	root.at(n).with("").want("Publish", packetFor("r"), codes.Unauthenticated, "requires a key")
	acme.at(n).create("new", grantRead).want("ReadPackets", `{"repo_id":"r"}`, codes.OK)
}

func TestWorkerOfAMissingGroupLearnsTheGroupsThatItMaySee(t *testing.T) {
	t.Parallel()
	open := keyHolder{t: t, n: start(t, dataDir(t))}
	for i := range 12 {
		open.must("CreateGroup", fmt.Sprintf(`{"name":"g%02d"}`, i), nil)
	}
	root := startKeyed(t)
	root.must("CreateGroup", `{"name":"emails"}`, nil)
	root.must("CreateGroup", `{"name":"secret"}`, nil)
	worker := root.create("worker", `"grant":{"allow":["work"],"groups":["em*"]}`)
	for h, names := range map[keyHolder]string{open: `g09\", and 2 more. `, worker: `groups are \"emails\". `} {
		h.want("Pull", `{"group":"emials"}`, codes.NotFound, names, "--repos '*'")
		h.want("Work", `{"open":{"group":"emials"}}`, codes.NotFound, names, "--repos '*'")
		h.want("POST /v1/groups/emials/pull", "{}", codes.NotFound, "the existing groups are", "--kinds or --repos")
		h.want("GET /v1/groups/emials/settings", "", codes.NotFound)
	}
}
