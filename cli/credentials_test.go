package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/certs"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

// startTeamNode runs a node with TLS that requires keys, and creates the namespace acme. It returns the
// node as the cluster's admin reaches it.
func startTeamNode(t *testing.T, f certFolder, proxies string) *tlsNode {
	t.Helper()
	key := cli(t, "", "key", "generate").out
	n := startTLSNode(t, f, func(s *config.Security) {
		s.RequireKeys, s.AdminKeyFile, s.TrustedProxies = true, file(t, "admin.key", key), proxies
	}).with(option.KeyVariable, key)
	n.run("", "namespace", "create", "acme").says(t, exitOK)
	return n
}

// withNewKey creates a key in acme, and returns the node as its user reaches it.
func (n *tlsNode) withNewKey(name string, flags ...string) *tlsNode {
	n.t.Helper()
	r := n.run("", append([]string{"key", "create", name, "--namespace", "acme"}, flags...)...)
	if err := apikey.Check(strings.TrimSuffix(r.out, "\n")); err != nil || apikey.Contains(r.err) {
		n.t.Fatalf("standard output must have the key alone: %v: %+v", err, r)
	}
	return n.with(option.KeyVariable, strings.TrimSpace(r.out))
}

func (n *tlsNode) key() string { return strings.TrimSpace(n.env[option.KeyVariable]) }

func TestKeyIsNeverAnArgumentAndNeverEchoed(t *testing.T) {
	key, addr := apikey.New(), "--addr="+unusedAddr(t)
	for _, x := range []struct {
		env  map[string]string
		args []string
		want string
	}{
		{nil, []string{key}, "an argument contains a key"},
		{nil, []string{"status", addr, "--key", key}, "an argument contains a key"},
		{nil, []string{"status", addr, "--key-file=" + key}, "an argument contains a key"},
		{nil, []string{"key", "revoke", addr, key[:30]}, "an argument contains a key"},
		{nil, []string{"--partitions=0", "--admin-key-file", key}, "an argument contains a key"},
		{nil, []string{"status", addr, "--key-file", file(t, "env", "WAYSTATION_KEY="+key)}, "this is not a key"},
		{map[string]string{option.KeyFileVariable: key}, []string{"status", addr}, "a key instead of a file's name"},
		{map[string]string{option.KeyVariable: key[:40]}, []string{"status", addr}, "WAYSTATION_KEY: the key is cut off"},
		{map[string]string{option.KeyVariable: `"` + key + `"`}, []string{"status", addr}, "without quotes"},
		{map[string]string{option.KeyVariable: key, option.KeyFileVariable: "x"}, []string{"status", addr}, "unset one"},
		{map[string]string{option.AddrVariable: key}, []string{"status"}, "want HOST:PORT"},
		{map[string]string{option.NamespaceVariable: key}, []string{"status", addr}, option.NamespaceVariable},
	} {
		r := cliEnv(t, "", x.env, x.args...)
		if r.says(t, exitUsage, x.want); strings.Contains(r.out+r.err, key[4:12]) {
			t.Errorf("a part of the key is echoed: %+v", r)
		}
	}
}

func TestKeyCommands(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	root := startTeamNode(t, f, "")
	root.with(option.KeyVariable, "").run("", "status").says(t, exitFailure, "requires a key", "--key-file")
	root.run("", "status").says(t, exitOK, "keys  ", "required", "node test: local programs need no key on the peer port")
	root.run("", "key", "list").says(t, exitOK, "the namespace default has no keys")
	until(t, "the first key", func() bool { return strings.Contains(root.run("", "key", "list", "--cluster").out, "admin-key-file") })
	root.run("", "key", "require").says(t, exitOK, "keys: required")
	root.run("", "key", "require", "--off").says(t, exitFailure, "without that flag")
	root.run("", "namespace", "set", "acme", "--tier", "medium").says(t, exitOK, "medium: ")
	limits := "namespaces:\n  acme:\n    limits: {tier: large, packets_per_second: 7000}\n"
	root.run(limits, "apply", "-f", "-").says(t, exitOK, "1 updated")
	root.run("", "namespace", "show", "acme").says(t, exitOK, "7000 packets/s")

	admin := root.withNewKey("admin", "--allow", "admin")
	admin.run(limits+"    groups:\n      ci:\n", "apply", "-f", "-").says(t, exitOK, "1 created")
	sender := admin.withNewKey("sender", "--allow", "publish", "--repos", "api/*", "--expires", "90d")
	admin.run("", "key", "set", "sender", "--packets-per-second", "500").says(t, exitOK, "500 packets/s")
	admin.run("", "key", "list").says(t, exitOK, "sender", "publish repos=api/*")
	sender.run("", "tail", "api/a").says(t, exitFailure, "needs the permission read")

	// A running client takes up a rotated key from its file, which Notepad has saved.
	path := file(t, "key", "\ufeff# for CI\r\n"+sender.key()+"\r\n")
	c, err := client.Dial(t.Context(), root.GRPC, client.WithKeyFile(path), client.WithTLS(mustLoadTLS(t, f.pem(certs.NodeCA), "", "")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	works := func() bool { _, err := c.Cluster(t.Context()); return err == nil }
	until(t, "a call with the first secret", works)
	rotated := admin.run("", "key", "rotate", "sender", "--overlap", "0s")
	sender.run("x", "send", "--repo", "api/a").says(t, exitFailure)
	if err := os.WriteFile(path, []byte(rotated.out), 0o600); err != nil {
		t.Fatal(err)
	}
	until(t, "a call with the second secret", works)
	sender.run("x", "--key-file", path, "send", "--repo", "api/a").says(t, exitOK) // the flag comes before the variable

	admin.run("", "key", "revoke", "sender").says(t, exitOK, "revoked: sender in namespace acme")
	sender.run("x", "send", "--repo", "api/a", "--key-file", path).says(t, exitFailure, "was revoked")
	until(t, "the audit", func() bool { return strings.Contains(admin.run("", "audit", "--key-name", "admin").out, "key revoke") })
}

func TestRevokedKeyIsAuditedUnderItsCommand(t *testing.T) {
	t.Parallel()
	root := startTeamNode(t, "", "")
	gone := root.withNewKey("gone", "--allow", "admin")
	root.run("", "key", "revoke", "gone", "--namespace", "acme").says(t, exitOK)
	gone.run("x", "send", "--repo", "a").says(t, exitFailure, "was revoked")
	gone.run("", "group", "create", "ci").says(t, exitFailure, "was revoked")
	until(t, "both refusals in the audit", func() bool {
		out := root.run("", "audit", "--namespace", "acme", "--key-name", "gone").out
		return strings.Contains(out, "send") && strings.Contains(out, "group create")
	})
}

// No command here names the namespace, except to see where the packets are.
func TestKeyChoosesTheNamespaceAndStaysWithItsCommand(t *testing.T) {
	isolate(t)
	root := startTeamNode(t, newCertFolder(t), "")
	admin, sender := root.withNewKey("admin", "--allow", "admin"), root.withNewKey("sender", "--allow", "publish")
	worker := root.withNewKey("worker", "--allow", "work", "--groups", "ci")
	seen, letters := filepath.Join(t.TempDir(), "seen"), filepath.Join(t.TempDir(), "dead.jsonl")
	secrets := []string{
		option.KeyVariable, option.KeyFileVariable, option.TLSClientKeyVariable, option.TargetVariable(option.KeyVariable), "WAYSTATION_ADMIN_KEY_FILE",
	}
	for _, name := range secrets {
		t.Setenv(name, worker.key())
	}
	work := []string{"work", "--group", "ci", "--exit-when-empty", "--", testkit.Must(os.Executable()), childFlag, seen}
	worker.run("", work...).says(t, exitFailure, "no such group")
	admin.run("", "group", "create", "ci").says(t, exitOK)
	sender.run("exit 65", "send", "--repo", "a", "--id", "1").says(t, exitOK)
	sender.run("x", "send", "--repo", "a", "--namespace", "default").says(t, exitFailure, "belongs to the namespace acme")
	worker.run("", work...).says(t, exitOK, "is a dead letter now")

	data, _ := os.ReadFile(seen)
	var input commandInput
	if err := json.NewDecoder(strings.NewReader(string(data))).Decode(&input); err != nil || input.Env[option.NamespaceVariable] != "acme" || apikey.Contains(string(data)) {
		t.Errorf("the command got %s: %v", data, err)
	}
	admin.run("", "dead", "export", "--group", "ci", letters).says(t, exitOK)
	sender.run("", "dead", "import", letters).says(t, exitOK)
	root.run("", "tail", "a", "--namespace", "acme").says(t, exitOK, "2\t", ".acme/ci/1/")
	root.run("", "tail", "a").says(t, exitFailure, "nothing was ever accepted")
}

func TestMirrorKeepsTheKeysOfItsTwoSidesApart(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	root := startTeamNode(t, f, "")
	source := root.withNewKey("admin", "--allow", "admin")
	source.run("mirrored", "send", "--repo", "a").says(t, exitOK)
	root.run("", "namespace", "create", "copy").says(t, exitOK)
	to := root.withNewKey("to", "--allow", "publish", "--namespace", "copy").key()
	// The target is the same cluster, so it would accept the source's key.
	mirror := []string{"mirror", "--exit-when-empty", "--to", root.GRPC}
	source.run("", mirror...).says(t, exitFailure, "--to: ", "requires TLS", "--to-tls-ca")
	mirror = append(mirror, "--to-tls-ca", f.pem(certs.NodeCA))
	source.run("", mirror...).says(t, exitFailure, "--to: ", "requires a key", "WAYSTATION_TO_KEY", "--to-key-file")
	source.with(option.KeyVariable, "").run("", append(mirror, "--key-file", file(t, "key", source.key()))...).says(t, exitFailure, "--to: ", "requires a key")

	worker := root.withNewKey("worker", "--allow", "work", "--groups", "*").with(option.TargetVariable(option.KeyVariable), to)
	r := worker.run("", mirror...)
	if r.says(t, exitFailure, "needs the permission admin", "`group create mirror-"); t.Failed() {
		return
	}
	_, hint, _ := strings.Cut(r.err, "`")
	source.run("", strings.Fields(strings.Trim(hint, "`\n"))...).says(t, exitOK)
	worker.run("", mirror...).says(t, exitOK, "forwarded: 1")
	root.run("", "tail", "a", "--namespace", "copy").says(t, exitOK, "mirrored")
}

func TestMirrorWithAKeyOfTheWholeClusterKeepsTheNamespace(t *testing.T) {
	t.Parallel()
	source, target := startTeamNode(t, "", "").withNewKey("admin", "--allow", "admin"), startTeamNode(t, "", "")
	for name, key := range map[string]string{"acme": target.key(), "default": target.withNewKey("to", "--allow", "publish", "--namespace", "default").key()} {
		source.run("for "+name, "send", "--repo", "a").says(t, exitOK)
		source.with(option.TargetVariable(option.KeyVariable), key).run("", "mirror", "--exit-when-empty", "--to", target.GRPC).says(t, exitOK, "forwarded: 1")
		target.run("", "tail", "a", "--namespace", name).says(t, exitOK, "for "+name)
	}
}

func TestForwardedAddressCountsOnlyFromATrustedProxy(t *testing.T) {
	t.Parallel()
	for proxies, want := range map[string]string{"127.0.0.1": `"127.0.0.9"`, "127.0.0.2": `"127.0.0.1"`} {
		n := startTeamNode(t, "", proxies)
		header := http.Header{"Authorization": {"Bearer " + n.withNewKey("sender", "--allow", "publish").key()}, "X-Forwarded-For": {"127.0.0.8, 127.0.0.9"}}
		if status, body := tlsGet(t, "http://"+n.HTTP+"/v1/keys", nil, header); status != http.StatusForbidden {
			t.Fatalf("status %d: %s", status, body)
		}
		var r commandResult
		until(t, "the audit", func() bool {
			r = n.run("", "audit", "--namespace", "acme", "--key-name", "sender", "--output", "json")
			return r.out != ""
		})
		r.says(t, exitOK, want)
	}
}

func TestStatusWarnsOfAnInsecureNode(t *testing.T) {
	cfg := config.Default()
	cfg.Listen = "0.0.0.0:7400" // nothing listens there
	var out strings.Builder
	nodes := []*waystationv1.Node{{Name: "open", Insecure: cfg.Exposure(false)}, {Name: "closed"}}
	testkit.NoError(t, command.PrintTable(&out, func(w io.Writer) { printStatus(w, &waystationv1.DescribeClusterResponse{Nodes: nodes}) }))
	if text := out.String(); strings.Count(text, "warning") != 1 || !strings.Contains(text, "node open runs with --insecure beyond loopback: clients need no key, clients need no TLS") {
		t.Error(text)
	}
}
