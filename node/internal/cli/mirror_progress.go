package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/node/internal/cli/mirror"
)

// mirrorProgress prints a mirror's progress whenever it has changed.
type mirrorProgress struct {
	source        *client.Client
	target        *client.Client
	group         string
	stats         func() mirror.Stats
	stderr        io.Writer
	lastLine      string
	lastForwarded uint64
}

// watch prints until ctx ends.
func (p *mirrorProgress) watch(ctx context.Context) {
	for p.report(ctx); cadence.Sleep(ctx, progressInterval); {
		p.report(ctx)
	}
}

func (p *mirrorProgress) report(ctx context.Context) {
	forwarded := p.stats().Forwarded
	now := fmt.Sprintf("%d forwarded", forwarded)
	sum, err := remainingInCluster(ctx, p.source, p.group)
	switch {
	case ctx.Err() != nil:
		return
	case err != nil: // the source is down, or its HTTP ports are unreachable from here
		now += fmt.Sprintf(", the backlog is unknown: %v", err)
	default:
		now += ", " + cmp.Or(sum.delayNotice(time.Now()), fmt.Sprintf("%d wait", sum.packets))
	}
	if forwarded == p.lastForwarded && sum.packets > 0 && !p.targetAnswers(ctx) {
		now += "; the target does not answer, retrying"
	}
	if p.lastForwarded = forwarded; now != p.lastLine {
		p.lastLine = now
		fmt.Fprintf(p.stderr, "waystation: mirror: %s\n", printable(now))
	}
}

func (p *mirrorProgress) targetAnswers(ctx context.Context) bool {
	limited, cancel := context.WithTimeout(ctx, progressInterval/2)
	defer cancel()
	_, err := p.target.Cluster(limited)
	return err == nil || ctx.Err() != nil
}
