package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

func idOfCluster(t *testing.T, e *local.Endpoints) string {
	t.Helper()
	return testkit.Must(dialed(t, e.Addresses.GRPC).Cluster(t.Context())).ClusterID
}

func TestStatusShowsAddressesOfTwoClusters(t *testing.T) {
	one := startNode(t)
	_, other, _ := startTarget(t, func(*config.Config) {})
	for _, addr := range []string{one.Addresses.GRPC + "," + other.Addresses.GRPC, one.Addresses.HTTP + "," + other.Addresses.HTTP} {
		until(t, "the warning", func() bool { // on a busy machine, status does not wait for the slower node
			r := cli(t, "", "status", "--addr", addr)
			return strings.Contains(r.out, "belongs to another cluster") && strings.Contains(r.out, idOfCluster(t, one)) && strings.Contains(r.out, idOfCluster(t, other))
		})
	}
	if r := cli(t, "", "status", "--addr", one.Addresses.GRPC+","+one.Addresses.HTTP); r.code != 0 || strings.Contains(r.out+r.err, "belongs to") {
		t.Errorf("two addresses of one cluster: %+v", r)
	}
}

func TestNodeRefusesARequestForAnotherCluster(t *testing.T) {
	e := startNode(t)
	own := idOfCluster(t, e)
	for _, x := range []struct {
		expected string
		status   int
	}{{"0123", http.StatusServiceUnavailable}, {own, http.StatusOK}, {"", http.StatusOK}} {
		q := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+e.Addresses.HTTP+"/v1/repos/r/packets", strings.NewReader("x")))
		if q.Close = true; x.expected != "" {
			q.Header.Set("X-Waystation-Cluster", x.expected)
		}
		resp, err := http.DefaultClient.Do(q)
		testkit.NoError(t, err)
		body := testkit.Must(io.ReadAll(resp.Body))
		testkit.NoError(t, resp.Body.Close())
		testkit.Equal(t, string(body), testkit.Values(resp.StatusCode, resp.Header.Get("X-Waystation-Cluster")), testkit.Values(x.status, own))
	}
	testkit.Equal(t, "stored", outboxContents(t, dialed(t, e.Addresses.GRPC), "r"), []string{"x", "x"})
}

func TestRunningCommandWarnsOfAChangeOfCluster(t *testing.T) {
	t.Parallel()
	cfg, first, stop := startTarget(t, func(*config.Config) {})
	old := idOfCluster(t, first)
	mustRun(t, "before", "send", "--repo", "r", "--addr", cfg.Listen)
	tail := startCommand(t, "tail", "r", "--follow", "--from", "1", "--addr", cfg.Listen)
	until(t, "the first packet", func() bool { return strings.Contains(tail.out.String(), "before") })
	stop()
	_, second, _ := startTarget(t, func(c *config.Config) { c.Listen = cfg.Listen })
	c := dialed(t, cfg.Listen)
	for _, content := range []string{"skipped", "after"} { // tail continues at sequence 2
		testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r", Content: []byte(content)}))
	}
	until(t, "the new cluster's packet", func() bool { return strings.Contains(tail.out.String(), "after") })
	tail.await(t, "WARNING: changed from cluster "+old+" to cluster "+idOfCluster(t, second))
}

// Each packet has its own sending process, so only the folder can remember the cluster.
func TestOutboxStaysInItsClusterUntilThatIsGone(t *testing.T) {
	t.Parallel()
	_, own, stopOwn := startTarget(t, func(*config.Config) {})
	drill, dir := unusedAddr(t), t.TempDir()
	send := func(content string) {
		t.Helper()
		mustRun(t, content, "send", "--outbox", dir, "--repo", "r", "--addr", drill+","+own.Addresses.GRPC)
		mustRun(t, "", "outbox", "flush", dir, "--timeout", "0")
		until(t, "the end of the sending process", func() bool { return !outboxStatus(t, dir).Sending })
	}
	send("first")
	startTarget(t, func(c *config.Config) { c.Listen = drill })
	send("second")
	testkit.Equal(t, "its own cluster", outboxContents(t, dialed(t, own.Addresses.GRPC), "r"), []string{"first", "second"})
	stopOwn()
	send("third")
	testkit.Equal(t, "the other cluster", outboxContents(t, dialed(t, drill), "r"), []string{"third"})
	cli(t, "", "outbox", dir).says(t, exitOK, "changed from cluster")
}
