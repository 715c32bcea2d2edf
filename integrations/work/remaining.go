package work

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/setting"
)

// The metrics that describe a group's remaining work.
const (
	seriesDepth     = "waystation_queue_depth"
	seriesDemand    = "waystation_actors_demand_repositories"
	seriesDelayed   = "waystation_actors_delayed_partitions"
	seriesPaused    = "waystation_actors_group_paused"
	seriesNextReady = "waystation_actors_next_ready_timestamp_seconds"
)

// Remaining describes a group's unsettled packets, according to the nodes' metrics.
type Remaining struct {
	Packets  int
	Runnable int // repositories that are leased, or will be without an operator's action
	Paused   bool
	// nextReady is when the first delayed repository becomes ready; zero if none is delayed.
	nextReady time.Time
}

func (r *Remaining) add(x Remaining) {
	r.Packets, r.Runnable = r.Packets+x.Packets, r.Runnable+x.Runnable
	r.Paused = r.Paused || x.Paused
	if r.nextReady.IsZero() || !x.nextReady.IsZero() && x.nextReady.Before(r.nextReady) {
		r.nextReady = x.nextReady
	}
}

// minNoticedDelay is the shortest delay that is worth a notice. The first back-offs after a failure
// are shorter.
const minNoticedDelay = 10 * time.Second

// DelayNotice returns a message about the waiting packets. It returns "" unless the next delayed packet must still wait
// for at least minNoticedDelay.
func (r *Remaining) DelayNotice(now time.Time) string {
	if r.nextReady.Sub(now) < minNoticedDelay {
		return ""
	}
	return fmt.Sprintf("%d wait, some for a delivery time or a back-off: the first until %s", r.Packets, r.nextReady.Local().Format(time.DateTime))
}

// RemainingOnNode reads a group's remaining work from one node's metrics. The result covers the partitions that the
// node leads.
func RemainingOnNode(ctx context.Context, addr, ns, group string) (l Remaining, err error) {
	body, err := openMetrics(ctx, addr, ns, group)
	if err != nil {
		return l, err
	}
	defer body.Close()
	label := `{group="` + strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`).Replace(group) + `"`
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		name, rest, ok := strings.Cut(lines.Text(), label)
		if !ok || namespaceLabel(rest) != ns {
			continue
		}
		n, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64)
		if err != nil {
			return l, fmt.Errorf("read metrics of %s: %w", addr, err)
		}
		switch name {
		case seriesDepth:
			l.Packets += int(n)
		case seriesDemand, seriesDelayed:
			l.Runnable += int(n)
		case seriesPaused:
			l.Paused = n > 0
		case seriesNextReady:
			l.nextReady = time.UnixMilli(int64(n * 1000))
		}
	}
	return l, lines.Err()
}

// openMetrics requests metrics that include those of a group's remaining work. It asks for that group's
// alone, because all metrics of a node may have over 100,000 series. A node that is starting
// or does not know the group yet refuses that. It is then asked for these metrics of all groups.
func openMetrics(ctx context.Context, addr, ns, group string) (io.ReadCloser, error) {
	creds := command.CredentialsOf(ctx)
	resp, err := creds.Get(ctx, addr, "/v1/groups/"+url.PathEscape(group)+"/metrics", http.Header{namespace.Header: {ns}}, command.GRPCProxy)
	if err == nil && resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close() // it was only read from
		names := url.Values{"name[]": {seriesDepth, seriesDemand, seriesDelayed, seriesPaused, seriesNextReady}}
		resp, err = creds.Get(ctx, addr, "/metrics?"+names.Encode(), nil, command.GRPCProxy)
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close() // it was only read from
		return nil, fmt.Errorf("%s://%s/metrics answers %s", resp.Request.URL.Scheme, addr, resp.Status)
	}
	return resp.Body, nil
}

// namespaceLabel returns a series' namespace, given its line after the label group.
func namespaceLabel(rest string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(rest, `,namespace="`), `"`)
	return name
}

// RemainingInCluster returns a group's remaining work.
func RemainingInCluster(ctx context.Context, c *client.Client, group string) (Remaining, error) {
	limited, cancel := context.WithTimeout(ctx, command.ProbeTimeout)
	defer cancel()
	info, err := c.Cluster(limited)
	if err != nil {
		return Remaining{}, err
	}
	sum, _, err := remainingOnNodes(ctx, c, info.Nodes, group)
	return sum, err
}

// remainingOnNodes sums a group's remaining work from the metrics of the nodes that are not down. If a node's metrics cannot be
// read, for example behind a load balancer, the function uses the group's counts from the API instead. If that fails too, the sum
// covers only the other nodes, and failedNode is the first node that failed.
//
// The metrics are preferred, because they distinguish blocked from ready packets.
func remainingOnNodes(ctx context.Context, c *client.Client, nodes []client.NodeInfo, group string) (sum Remaining, failedNode string, failure error) {
	limited, cancel := context.WithTimeout(ctx, command.ProbeTimeout)
	defer cancel()
	for _, n := range nodes {
		if n.State == "down" {
			continue
		}
		if onNode, err := RemainingOnNode(limited, n.HTTP, c.Namespace(), group); err == nil {
			sum.add(onNode)
		} else if failure == nil {
			failedNode, failure = n.Name, err
		}
	}
	if failure != nil {
		if counted, err := remainingByCounts(ctx, c, group); err == nil {
			return counted, "", nil
		}
	}
	return sum, failedNode, failure
}

// remainingByCounts asks any one node for the group's counts. They do not say which packets are blocked.
// Waiting packets are taken to be blocked if the group has dead letters, an order policy that blocks, no reached limit and
// nothing else left, because the caller's worker is idle although they wait.
func remainingByCounts(ctx context.Context, c *client.Client, group string) (Remaining, error) {
	ctx, cancel := context.WithTimeout(ctx, command.ProbeTimeout)
	defer cancel()
	n, err := c.GroupBacklog(ctx, group)
	if err != nil {
		return Remaining{}, err
	}
	left := Remaining{Packets: int(n.Waiting + n.InFlight + n.Delayed), Paused: n.Paused}
	if n.Waiting > 0 && n.Dead > 0 && n.InFlight+n.Delayed == 0 && !n.Counting && n.LimitedBy == "" {
		if blocks, err := deadLettersBlock(ctx, c, group); blocks || err != nil {
			return left, err
		}
	}
	if left.Packets > 0 || n.Counting {
		left.Runnable = 1
	}
	return left, nil
}

// deadLettersBlock reports whether a group has an order policy that blocks.
func deadLettersBlock(ctx context.Context, c *client.Client, group string) (bool, error) {
	g, err := c.Group(ctx, group)
	if err != nil {
		return false, err
	}
	return g.Settings.OrderPolicy != nil && setting.MayBlock(*g.Settings.OrderPolicy), nil
}
