package cli

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/certs"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/node/config"
)

// healthServer returns the address of a server that answers /readyz as given, and /healthz with ok.
func healthServer(t *testing.T, status int, body string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			_, _ = io.WriteString(w, `{"status":"ok"}`)
			return
		}
		w.Header().Set("Location", "/healthz")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func checkHealth(t *testing.T, env map[string]string, args string, code int, want string) {
	t.Helper()
	if r := cliEnv(t, "", env, strings.Fields("health "+args)...); r.code != code || !strings.Contains(r.out+r.err, want) {
		t.Errorf("health %s with %v: want exit code %d and %q, got %+v", args, env, code, want, r)
	}
}

func TestHealthReportsTheAnswer(t *testing.T) {
	starting := healthServer(t, http.StatusServiceUnavailable, `{"status":"unavailable","reason":"starting"}`)
	checkHealth(t, nil, "--addr "+starting, exitFailure, "unavailable: starting\n")
	checkHealth(t, nil, "--output json --addr "+starting, exitFailure, `{"status":"unavailable","reason":"starting"}`)
	checkHealth(t, nil, "--live --addr http://"+starting+"/", exitOK, "ok\n")
	checkHealth(t, nil, "--addr "+unusedAddr(t), exitFailure, "is a node running")
	checkHealth(t, nil, "--addr "+healthServer(t, http.StatusOK, `{"status":"ok","warning":"disk full"}`), 0, "ok: disk full")
	checkHealth(t, nil, "--addr "+healthServer(t, http.StatusOK, "<html>"), exitFailure, "not a node's health")
	checkHealth(t, nil, "--addr "+healthServer(t, http.StatusFound, `{"status":"ok"}`), exitFailure, "302")
	checkHealth(t, nil, "--addr nowhere", exitUsage, "HOST:PORT")
	checkHealth(t, nil, starting, exitUsage, "--addr")
}

func TestHealthFindsItsOwnNode(t *testing.T) {
	t.Chdir(t.TempDir())
	_, port, _ := net.SplitHostPort(healthServer(t, http.StatusServiceUnavailable, `{"status":"unavailable","reason":"starting"}`))
	ready := healthServer(t, http.StatusOK, `{"status":"ok"}`)
	dir := t.TempDir()
	env := map[string]string{"WAYSTATION_DATA_DIR": dir, "WAYSTATION_HTTP": "0.0.0.0:" + port, option.AddrVariable: ready}
	checkHealth(t, env, "", exitFailure, "starting")

	// A flag has overridden the variable, and only the endpoints file shows that.
	if err := local.WriteEndpoints(&local.Endpoints{DataDir: dir, Addresses: local.Addresses{HTTP: ready}}); err != nil {
		t.Fatal(err)
	}
	checkHealth(t, env, "", exitOK, "ok")
	checkHealth(t, env, "--addr :"+port, exitFailure, "starting")
}

func TestHealthNeedsNoCredentials(t *testing.T) {
	isolate(t)
	f, key := newCertFolder(t), file(t, "admin.key", cli(t, "", "key", "generate").out)
	n := startTLSNode(t, f, func(s *config.Security) {
		s.RequireKeys, s.AdminKeyFile, s.TLSClientCA = true, key, f.pem(certs.ClientCA)
	})
	until(t, "a healthy node", func() bool { return cli(t, "", "health", "--addr", n.HTTP).code == exitOK })
	checkHealth(t, nil, "--addr "+n.GRPC, exitFailure, "its HTTP port")
}
