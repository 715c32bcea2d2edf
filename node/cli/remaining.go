package cli

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// remainingWork is what a group still has to settle, as the nodes' metrics say.
type remainingWork struct {
	packets  int // packets in all
	runnable int // repositories that are worked on, or will be without anybody's help
	// nextReady is when the first of the repositories that wait for a time can be worked on; zero where none waits for one.
	nextReady time.Time
}

func (r *remainingWork) add(x remainingWork) {
	r.packets, r.runnable = r.packets+x.packets, r.runnable+x.runnable
	if r.nextReady.IsZero() || !x.nextReady.IsZero() && x.nextReady.Before(r.nextReady) {
		r.nextReady = x.nextReady
	}
}

// minNoticedDelay is how long packets must have to wait for their time to be spoken of: a back-off after a failure is shorter.
const minNoticedDelay = 10 * time.Second

// delayNotice says how many packets wait where some wait for a time that is not near; "" where none does.
func (r *remainingWork) delayNotice(now time.Time) string {
	if r.nextReady.Sub(now) < minNoticedDelay {
		return ""
	}
	return fmt.Sprintf("%d wait, some for a delivery time or a back-off: the first until %s", r.packets, r.nextReady.Local().Format(time.DateTime))
}

// remainingOnNode asks a node's metrics what a group has left in the partitions that it leads.
func remainingOnNode(ctx context.Context, addr, group string) (l remainingWork, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", http.NoBody)
	if err != nil {
		return l, err
	}
	asking := http.Client{Transport: &http.Transport{Proxy: grpcProxy, DisableKeepAlives: true}}
	resp, err := asking.Do(req)
	if err != nil {
		return l, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return l, fmt.Errorf("%s answers %s", req.URL, resp.Status)
	}
	label := `{group="` + strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`).Replace(group) + `"`
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		name, rest, ok := strings.Cut(lines.Text(), label)
		if !ok {
			continue
		}
		n, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64)
		if err != nil {
			return l, fmt.Errorf("read metrics of %s: %w", addr, err)
		}
		switch name {
		case "waystation_queue_depth":
			l.packets += int(n)
		case "waystation_actors_demand_repositories", "waystation_actors_delayed_partitions":
			l.runnable += int(n)
		case "waystation_actors_next_ready_timestamp_seconds":
			l.nextReady = time.UnixMilli(int64(n * 1000))
		}
	}
	return l, lines.Err()
}

// remainingInCluster asks all nodes of a cluster what a group has left.
func remainingInCluster(ctx context.Context, c *client.Client, group string) (sum remainingWork, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	info, err := c.Cluster(ctx)
	if err != nil {
		return sum, err
	}
	for _, n := range info.Nodes {
		if n.State == "down" {
			continue
		}
		onNode, err := remainingOnNode(ctx, n.HTTP, group)
		if err != nil {
			return sum, err
		}
		sum.add(onNode)
	}
	return sum, nil
}
