package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/mirror"
)

// progressInterval is how often a mirror says how far it is, if that changed.
const progressInterval = 10 * time.Second

// mirrorProgress prints how far a mirror is.
type mirrorProgress struct {
	source   *client.Client
	group    string
	stats    func() mirror.Stats
	stderr   io.Writer
	lastLine string
}

// start prints until stop is called.
func (p *mirrorProgress) start(ctx context.Context, every time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			p.report(ctx)
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}()
	return func() { cancel(); <-done }
}

func (p *mirrorProgress) report(ctx context.Context) {
	now := fmt.Sprintf("%d forwarded", p.stats().Forwarded)
	sum, err := remainingInCluster(ctx, p.source, p.group)
	switch {
	case ctx.Err() != nil:
		return
	case err != nil: // the source is away, or its HTTP ports cannot be reached from here
		now += fmt.Sprintf(", the backlog is unknown: %v", err)
	default:
		now += ", " + cmp.Or(sum.delayNotice(time.Now()), fmt.Sprintf("%d wait", sum.packets))
	}
	if now != p.lastLine {
		p.lastLine = now
		fmt.Fprintf(p.stderr, "waystation: mirror: %s\n", printable(now))
	}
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
		here, err := remainingOnNode(ctx, n.HTTP, group)
		if err != nil {
			return sum, err
		}
		sum.add(here)
	}
	return sum, nil
}

// warnNewMirrorGroup says what a mirror that begins now does not forward, and which groups of other mirrors are there.
func warnNewMirrorGroup(notes io.Writer, group string, groups []*waystationv1.Group) {
	fmt.Fprintf(notes, "waystation: mirror: group %s is new: it starts at the earliest stored packet; packets that all groups had settled before are gone, and the target does not get them\n", printable(group))
	for _, g := range groups {
		if name := g.GetName(); strings.HasPrefix(name, mirrorPrefix) && name != group {
			fmt.Fprintf(notes, "waystation: mirror: group %s belongs to another target, and packets are kept for it: if that cluster no longer exists, `group delete %s --yes`\n", printable(name), printable(name))
		}
	}
}
