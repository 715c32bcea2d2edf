//go:build unix

package tokens

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
	"github.com/waystation/waystation/systemtest/production"
)

type claims = production.Claims

// cluster is shared by all tests. Those that restart it do not run in parallel.
var cluster *production.Cluster

func TestMain(m *testing.M) {
	production.RunIfNode()
	if os.Getenv("RUN_AS_PROGRAM") != "" { // a variable, because an outbox starts the program again under its own name
		program.Main()
	}
	dir := testkit.Must(os.MkdirTemp("", "waystation-tokens-"))
	cluster = testkit.Must(production.Start(context.Background(), dir, "--partitions", "3"))
	os.Exit(testkit.RunTests(m, cluster.Stop, func() { os.RemoveAll(dir) }))
}

// team is a test's namespace with the group "g", and an issuer of the same name.
type team struct {
	t      testing.TB
	name   string
	dir    string
	admin  production.User
	issuer *production.Issuer
	web    *http.Client
}

func newTeam(t testing.TB) *team {
	x := &team{t: t, dir: t.TempDir(), admin: testkit.Must(cluster.NewTeam(t.Context())), issuer: production.NewIssuer()}
	x.name = x.admin.Namespace
	x.web = &http.Client{
		Transport:     &http.Transport{TLSClientConfig: testkit.Must(client.LoadTLS(x.admin.CA, "", ""))},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(x.issuer.Close)
	t.Cleanup(x.web.CloseIdleConnections)
	x.root("group create g --namespace %s", x.name)
	x.root("issuer put %s --url %s --client-id %s", x.name, x.issuer.URL, production.Audience)
	return x
}

// try runs a command line as the cluster's administrator, and returns its output or its error.
func (x *team) try(format string, args ...any) (string, error) {
	return cluster.Root.Run(x.t.Context(), strings.Fields(fmt.Sprintf(format, args...))...)
}

func (x *team) root(format string, args ...any) string {
	x.t.Helper()
	out, err := x.try(format, args...)
	testkit.NoError(x.t, err)
	return out
}

func (x *team) rule(name, flags string) {
	x.t.Helper()
	x.root("rule put %s --namespace %s --issuer %[2]s --audience %s %s", name, x.name, production.Audience, flags)
}

func (x *team) token(c claims) string { return x.issuer.Token(time.Hour, c) }

// write replaces a file at once, as Kubernetes does, and returns its path.
func (x *team) write(name, text string) string {
	path := filepath.Join(x.dir, name)
	testkit.NoError(x.t, os.WriteFile(path+".new", []byte(text), 0o600))
	testkit.NoError(x.t, os.Rename(path+".new", path))
	return path
}

// command returns a process of the program that has only these variables, the cluster's address and its own folder for logins.
func (x *team) command(variables []string, line string) *exec.Cmd {
	cmd := exec.CommandContext(x.t.Context(), testkit.Must(os.Executable()))
	cmd.Args, cmd.Dir = strings.Fields("waystation "+line), x.dir
	cmd.Env = append([]string{"WAYSTATION_ADDR=" + x.admin.GRPC, "WAYSTATION_TLS_CA=" + x.admin.CA, "HOME=" + x.dir, "XDG_CONFIG_HOME=" + x.dir, "BROWSER=true", "RUN_AS_PROGRAM=1", "PATH=" + os.Getenv("PATH")}, variables...)
	return cmd
}

// run returns a command's output, followed by its exit code.
func (x *team) run(line string, variables ...string) string {
	cmd := x.command(variables, line)
	cmd.Stdin = strings.NewReader("content")
	out, _ := cmd.CombinedOutput()
	return fmt.Sprintf("%sexit %d", out, cmd.ProcessState.ExitCode())
}

// call makes an HTTP request to a node, and returns the status and the body as one text. header has names and values in turn.
func (x *team) call(node int, method, path, body string, header ...string) (string, []*http.Cookie) {
	req := testkit.Must(http.NewRequestWithContext(x.t.Context(), method, "https://"+x.admin.HTTP[node]+path, strings.NewReader(body)))
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := x.web.Do(req)
	testkit.NoError(x.t, err)
	defer resp.Body.Close()
	return fmt.Sprintf("%d %s", resp.StatusCode, testkit.Must(io.ReadAll(resp.Body))), resp.Cookies()
}

// publish sends a packet to every node, of which two must forward it. It returns the first answer that is no receipt, or else "200".
func (x *team) publish(token, repo string, header ...string) string {
	for node := range production.Nodes {
		var answer string
		testkit.Until(x.t, time.Minute, 100*time.Millisecond, "a node that serves", func() bool {
			answer, _ = x.call(node, "POST", "/v1/repos/"+repo+"/packets", "x", append(header, "Authorization", "Bearer "+token)...)
			return !strings.HasPrefix(answer, "503") || strings.Contains(answer, "token")
		})
		if !strings.HasPrefix(answer, "200") {
			return answer
		}
	}
	return "200"
}

func (x *team) dial(option client.Option) *client.Client {
	c := testkit.Must(client.Dial(x.t.Context(), x.admin.GRPC, option, client.WithTLSFiles(x.admin.CA, "", "")))
	x.t.Cleanup(func() { _ = c.Close() })
	return c
}

// has checks that a text contains all parts.
func has(t testing.TB, text any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			t.Errorf("%q is not in: %v", part, text)
		}
	}
}

// lacks checks that a text contains no part.
func lacks(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("%q is in: %s", part, text)
		}
	}
}
