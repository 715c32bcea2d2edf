package cli

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/certs"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

func (f certFolder) leaf(t *testing.T, name string) *x509.Certificate {
	t.Helper()
	list, err := pemfile.Certificates(f.pem(name))
	if err != nil {
		t.Fatal(err)
	}
	return list[0]
}

// renewClient replaces the client certificate "ci". Unlike the command line, it allows any lifetime.
func (f certFolder) renewClient(t *testing.T, valid time.Duration) {
	t.Helper()
	if _, err := (certs.Folder{Path: string(f), Replace: true}).CreateClient("ci", valid); err != nil {
		t.Fatal(err)
	}
}

func TestRenewalKeepsTheHostsAndNamesAnEarlyEnd(t *testing.T) {
	f := newCertFolder(t)
	renew := func(flags ...string) commandResult {
		return cli(t, "", append([]string{"cert", "node", "n1", "--replace", "--dir", string(f)}, flags...)...)
	}
	renew("--hosts", "n1.example.com, 10.0.0.7").says(t, exitOK)
	renew().says(t, exitOK)
	if c := f.leaf(t, "n1"); fmt.Sprint(c.DNSNames, c.IPAddresses) != "[n1.example.com localhost] [10.0.0.7 127.0.0.1 ::1]" {
		t.Error(c.DNSNames, c.IPAddresses)
	}
	renew("--hosts", "other", "--expires", "7000d").says(t, exitOK, "ends early, with its CA")
	if c := f.leaf(t, "n1"); c.VerifyHostname("other") != nil || c.VerifyHostname("n1.example.com") == nil {
		t.Error(c.DNSNames)
	}
	cli(t, "", "cert", "client", "n1", "--replace", "--dir", string(f)).says(t, exitUsage, "has a node's certificate")
	if err := os.WriteFile(f.pem("n1"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	renew().says(t, exitFailure, "give --hosts")
}

func TestLongCommandsOutliveTheirFirstCertificate(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	n := startTLSNode(t, f, func(s *config.Security) { s.TLSClientCA = f.pem(certs.ClientCA) }).
		with(option.TLSClientCertVariable, f.pem("ci"), option.TLSClientKeyVariable, f.pem("ci-key"))
	for _, name := range []string{option.TLSCAVariable, option.TLSClientCertVariable, option.TLSClientKeyVariable} {
		n = n.with(option.TargetVariable(name), n.env[name])
	}
	n.run("", "namespace", "create", "copy").says(t, exitOK)
	// Retry with a longer lifetime, because on a slow machine the certificate can expire before the commands start.
	for valid := 2 * time.Second; !outlivesCertificate(t, n, f, valid); {
		valid *= 2
	}
}

// outlivesCertificate checks that `mirror` and `tail -f` keep working after their first certificate expires. It returns false if they
// started too late.
func outlivesCertificate(t *testing.T, n *tlsNode, f certFolder, valid time.Duration) bool {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var commands sync.WaitGroup
	defer commands.Wait()
	defer cancel()
	repo := fmt.Sprint("r", valid)
	n.run("before", "send", "--repo", repo).says(t, exitOK)
	f.renewClient(t, valid)
	expiry := f.leaf(t, "ci").NotAfter
	var out testkit.Buffer
	for _, args := range [][]string{{"mirror", "--to", n.GRPC, "--to-namespace", "copy"}, {"tail", "-f", repo, "--namespace", "copy"}} {
		commands.Go(func() {
			defer cancel()
			Main(ctx, command.Streams{Out: &out, Err: &out, Getenv: func(name string) (string, bool) { return n.env[name], true }}, args)
		})
	}
	shows := func(text string) bool {
		until(t, text, func() bool { return ctx.Err() != nil || strings.Contains(out.String(), "\t"+text) })
		return ctx.Err() == nil
	}
	started := shows("before")
	if f.renewClient(t, time.Hour); time.Now().After(expiry) {
		return false
	}
	until(t, "the expiry", func() bool { return time.Now().After(expiry) })
	if n.run("after", "send", "--repo", repo).says(t, exitOK); !started || !shows("after") {
		t.Error(out.String())
	}
	return true
}

// The client starts with an expired certificate and a CA that is not the node's. It must recover once its files are replaced.
func TestGoClientRecoversOnceItsFilesAreRenewed(t *testing.T) {
	t.Parallel()
	f, ca := newCertFolder(t), filepath.Join(t.TempDir(), "ca.pem")
	n := startTLSNode(t, f, func(s *config.Security) { s.TLSClientCA = f.pem(certs.ClientCA) })
	trust := func(name string) {
		if content, _ := os.ReadFile(f.pem(name)); os.WriteFile(ca, content, 0o600) != nil {
			t.Fatal("cannot write", ca)
		}
	}
	trust(certs.ClientCA)
	f.renewClient(t, -time.Minute)
	c, err := client.Dial(t.Context(), n.GRPC, client.WithTLSFiles(ca, f.pem("ci"), f.pem("ci-key")))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	says := func(want string) {
		until(t, want, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			_, err := c.Groups(ctx)
			return strings.Contains(fmt.Sprint(err), want)
		})
	}
	says("unknown authority")
	trust(certs.NodeCA)
	says("the client certificate expired")
	f.renewClient(t, time.Hour)
	says("<nil>")
}

func TestOverlapEndsWithTheKey(t *testing.T) {
	t.Parallel()
	root := startTeamNode(t, newCertFolder(t), "")
	root.withNewKey("k", "--allow", "publish", "--expires", "1h")
	change := func(args ...string) (overlapEnd, expiry string) {
		var answer struct {
			PreviousUntil string `json:"previous_until"`
			ExpiresAt     string `json:"expires_at"`
		}
		r := root.run("", append(append([]string{"key"}, args...), "k", "--namespace", "acme", "--output", "json")...)
		if err := json.Unmarshal([]byte(r.out), &answer); err != nil || answer.PreviousUntil == "" {
			t.Fatalf("%+v: %v", r, err)
		}
		return answer.PreviousUntil, answer.ExpiresAt
	}
	promised, expiry := change("rotate")
	if later, _ := change("set", "--expires", "90d"); promised != expiry || later != promised {
		t.Errorf("the overlap ends at %s, then at %s; the key at %s", promised, later, expiry)
	}
	change("rotate")
	if end, expiry := change("set", "--expires", "1m"); end != expiry {
		t.Errorf("the overlap ends at %s, the key at %s", end, expiry)
	}
	root.run("", "key", "rotate", "k", "--namespace", "acme").says(t, exitOK, "both secrets expire with the key", "--expires")
}
