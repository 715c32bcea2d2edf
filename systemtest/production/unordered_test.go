package production_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/fleet"
)

// BenchmarkUnorderedCost compares a node's CPU time for an unordered and an ordered packet. It counts from publishing over HTTP,
// through a settlement with a result, until the packet is forgotten. The two nodes run at the same time, so they share the machine's noise.
// An iteration is a hundred packets. Set their number, as in -benchtime 3000x, because each run waits more than a minute.
func BenchmarkUnorderedCost(b *testing.B) {
	nodes := []*costNode{startCostNode(b, false), startCostNode(b, true)}
	calls := 0
	for b.Loop() {
		calls++
	}
	testkit.NoError(b, parallel.Pool(b.Context(), len(nodes), len(nodes), func(ctx context.Context, i int) error {
		return parallel.Pool(ctx, calls, 4, nodes[i].publishAndSettle)
	}))
	packets := calls * packetsPerCall
	for i := packets - packetsPerCall; i < packets; i++ { // these packets cover all partitions
		testkit.Until(b, time.Hour, time.Second, "the packets to be forgotten", func() bool {
			_, status, err := nodes[1].call(b.Context(), http.MethodGet, "/v1/repos/"+wire.UnorderedRepo("q", packetID(i)), "")
			return err == nil && status == http.StatusNotFound
		})
	}
	ordered, unordered := nodes[0].cpu(), nodes[1].cpu()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(ordered.Microseconds())/float64(packets), "ordered-µs")
	b.ReportMetric(float64(unordered.Microseconds())/float64(packets), "unordered-µs")
	b.ReportMetric(float64(unordered)/float64(ordered), "ratio")
}

const packetsPerCall = 100

func packetID(i int) string { return fmt.Sprintf("%016x", uint64(i)*0x9e3779b97f4a7c15) }

// costNode is a node in its own process, which gets only one kind of packet.
type costNode struct {
	*fleet.Fleet
	unordered bool
	namespace string
	client    http.Client
	cpuBefore time.Duration
}

func startCostNode(b *testing.B, unordered bool) *costNode {
	b.Helper()
	spec := fleet.Spec{Cluster: fmt.Sprint("cost-", unordered), Replication: 1, Flags: []string{"--dedup-window", "1m"}}
	nodes, err := fleet.Start(b.Context(), fleet.Config{Dir: b.TempDir(), Nodes: 1, Network: fleet.Loopback(), Spec: spec})
	testkit.NoError(b, err)
	b.Cleanup(nodes.Stop)
	n := &costNode{Fleet: nodes, unordered: unordered, client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}}
	b.Cleanup(n.client.CloseIdleConnections)
	// The default namespace forgets packets in steps of ten minutes, whatever its settings.
	testkit.NoError(b, n.post(b.Context(), "/v1/namespaces", `{"name":"team"}`, nil))
	n.namespace = "team"
	testkit.NoError(b, n.post(b.Context(), "/v1/groups", `{"name":"ci","result_ttl":"1m"}`, nil))
	n.cpuBefore = n.Usage().CPU
	return n
}

func (n *costNode) cpu() time.Duration { return n.Usage().CPU - n.cpuBefore }

// publishAndSettle publishes the packets of one call, and then settles as many packets.
func (n *costNode) publishAndSettle(ctx context.Context, call int) error {
	var packets []string
	for i := call * packetsPerCall; len(packets) < packetsPerCall; i++ {
		repo := fmt.Sprint("q", i%1000)
		if n.unordered {
			repo = "q"
		}
		packets = append(packets, fmt.Sprintf(`{"repo_id":%q,"unordered":%v,"packet_id":%q,"content":%q}`, repo, n.unordered, packetID(i), strings.Repeat("cXVlc3Rpb24h", 24)))
	}
	err := n.post(ctx, "/v1/packets", `{"packets":[`+strings.Join(packets, ",")+`]}`, nil)
	for left := packetsPerCall; left > 0 && err == nil; {
		var settled int
		settled, err = n.pullAndSettle(ctx, left)
		left -= settled
	}
	return err
}

func (n *costNode) pullAndSettle(ctx context.Context, limit int) (settled int, err error) {
	var pulled struct {
		Deliveries []struct {
			Repo     string `json:"repo_id"`
			Sequence string `json:"sequence"`
			Token    string `json:"lease_token"`
		}
	}
	if err := n.post(ctx, "/v1/groups/ci/pull", fmt.Sprintf(`{"max":%d,"wait_ms":200}`, limit), &pulled); err != nil || len(pulled.Deliveries) == 0 {
		return 0, err
	}
	var list []string
	for _, d := range pulled.Deliveries {
		list = append(list, fmt.Sprintf(`{"repo_id":%q,"sequence":%q,"lease_token":%q,"outcome":"done","result_text":"answer"}`, d.Repo, d.Sequence, d.Token))
	}
	return len(list), n.post(ctx, "/v1/groups/ci/settle", `{"settlements":[`+strings.Join(list, ",")+`]}`, nil)
}

// post fails if the node refuses the request or any of its items.
func (n *costNode) post(ctx context.Context, path, body string, answer any) error {
	text, status, err := n.call(ctx, http.MethodPost, path, body)
	switch {
	case err != nil:
		return err
	case status/100 != 2 || bytes.Contains(text, []byte(`"error"`)):
		return fmt.Errorf("%s: %d %.400s", path, status, text)
	case answer == nil:
		return nil
	}
	return json.Unmarshal(text, answer)
}

func (n *costNode) call(ctx context.Context, method, path, body string) (text []byte, status int, err error) {
	request := testkit.Must(http.NewRequestWithContext(ctx, method, "http://"+n.HTTPAddresses()[0]+path, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	if n.namespace != "" {
		request.Header.Set("Waystation-Namespace", n.namespace)
	}
	response, err := n.client.Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	return text, response.StatusCode, err
}
