//go:build unix

package mcp_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/clientenv"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/clients"
	"github.com/waystation/waystation/systemtest/production"
)

var (
	python     = clients.Language{Name: "Python", Find: clientenv.PythonMCP}
	typeScript = clients.Language{Name: "TypeScript", Find: clientenv.TypeScriptMCP}
)

// TestMain lets the test binary also run as a node, as the Go driver, or as the waystation program.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goDriverArgument {
		runGoDriver(os.Args[2])
		return
	}
	clients.Language{Name: "official MCP", Find: func(ctx context.Context) (*clientenv.Env, error) {
		return nil, errors.Join(testkit.ErrorOf(python.Find(ctx)), testkit.ErrorOf(typeScript.Find(ctx)))
	}}.Main(m)
}

// cluster is a test cluster behind a load balancer, which connects to the nodes with TLS.
type cluster struct {
	*production.Cluster
	admin              *client.Client
	python, typeScript *clientenv.Env

	// url is the load balancer's address, and includes a path prefix. The balancer uses the nodes in turn, including nodes that are down.
	url string
	// These counters record how many POST requests to the load balancer have begun, and how many have ended.
	begun, ended atomic.Int64
}

func startCluster(t *testing.T) *cluster {
	var early sync.WaitGroup
	defer early.Wait()
	early.Go(func() { testkit.Must(typeScript.Find(t.Context())).Install(t.Context()) }) // beside Python's; the next line reports a failure
	c := &cluster{python: python.Install(t), typeScript: typeScript.Install(t)}
	c.Cluster = testkit.Must(production.Start(t.Context(), t.TempDir(), "--partitions", "4"))
	t.Cleanup(c.Stop)
	c.admin = testkit.Must(c.Team.Dial(t.Context()))
	t.Cleanup(func() { c.admin.Close() })

	var requests atomic.Int64
	balancer := httptest.NewServer(http.StripPrefix("/relay", &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: c.Team.HTTP[requests.Add(1)%production.Nodes]})
			if r.In.Method == http.MethodPost {
				c.begun.Add(1)
				context.AfterFunc(r.In.Context(), func() { c.ended.Add(1) })
			}
			if r.Out.Body != nil { // buffer the body, because the server closes it when the response starts, and a later read would break the connection
				body, _ := io.ReadAll(r.Out.Body)
				r.Out.Body = io.NopCloser(bytes.NewReader(body))
			}
		},
		Transport:    &http.Transport{DisableKeepAlives: true, TLSClientConfig: testkit.Must(client.LoadTLS(c.Team.CA, "", ""))},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}))
	t.Cleanup(balancer.Close)
	c.url = balancer.URL + "/relay"
	return c
}

// newKey runs `key create` with the given flags, and returns the new key's secret.
func (c *cluster) newKey(t *testing.T, flags ...string) string {
	return testkit.Must(c.Team.NewKey(t.Context(), flags...)).Key
}

// environ returns the environment without the user's own address, key and proxy.
func environ() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "WAYSTATION_") || strings.Contains(strings.ToUpper(v), "_PROXY=")
	})
}
