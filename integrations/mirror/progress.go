package mirror

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/work"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
)

// progress prints a mirror's progress whenever it has changed.
type progress struct {
	source        *client.Client
	target        *client.Client
	group         string
	stats         func() Stats
	stderr        io.Writer
	lastLine      string
	lastForwarded uint64
}

// watch prints the mirror's progress until ctx ends.
func (p *progress) watch(ctx context.Context) {
	for p.report(ctx); cadence.Sleep(ctx, command.ProgressInterval); {
		p.report(ctx)
	}
}

func (p *progress) report(ctx context.Context) {
	forwarded := p.stats().Forwarded
	now := fmt.Sprintf("%d forwarded", forwarded)
	sum, err := work.RemainingInCluster(ctx, p.source, p.group)
	switch {
	case ctx.Err() != nil:
		return
	case err != nil: // the source is down, or its HTTP ports are unreachable from here
		now += fmt.Sprintf(", the backlog is unknown: %v", err)
	default:
		now += ", " + cmp.Or(sum.DelayNotice(time.Now()), fmt.Sprintf("%d wait", sum.Packets))
	}
	if forwarded == p.lastForwarded && sum.Packets > 0 {
		now += p.targetProblem(ctx)
	}
	if p.lastForwarded = forwarded; now != p.lastLine {
		p.lastLine = now
		fmt.Fprintf(p.stderr, "waystation: mirror: %s\n", command.Printable(now))
	}
}

// targetProblem returns the end of the progress line. It is empty if the target answers.
func (p *progress) targetProblem(ctx context.Context) string {
	limited, cancel := context.WithTimeout(ctx, command.ProgressInterval/2)
	defer cancel()
	_, err := p.target.Cluster(limited)
	switch code := client.ErrorCode(err); {
	case err == nil || ctx.Err() != nil:
		return ""
	case code == client.CodeUnauthenticated || code == client.CodePermissionDenied:
		return fmt.Sprintf("; the target refuses the mirror, retrying: %v", targetError(err))
	}
	return "; the target does not answer, retrying"
}
