package drive

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/loadtest/verify"
)

const (
	maxExplained   = 5
	explainTimeout = 10 * time.Second
)

// explainLost looks up a few lost packets on the relay, as a starting point for debugging. The
// verdict does not depend on the answers.
func (r *testRun) explainLost(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	for _, m := range r.verifier.Missing(r.o.Work, maxExplained) {
		r.lostNotes = append(r.lostNotes, r.describeLost(ctx, m))
	}
}

func (r *testRun) describeLost(ctx context.Context, m verify.Missing) string {
	var b strings.Builder
	fmt.Fprintf(&b, "lost: %s sequence %d", r.names.repos[m.Repo], m.Number)
	if m.Delivered {
		b.WriteString(" (delivered, no settlement accepted)")
	}
	info, err := r.publishClient.Lookup(ctx, r.names.repos[m.Repo], m.Number)
	if err != nil {
		fmt.Fprintf(&b, "; lookup failed: %v", err)
		return b.String()
	}
	for _, g := range info.Groups {
		fmt.Fprintf(&b, "; the relay reports %s in group %s after %d attempts", g.State, g.Group, g.Attempts)
	}
	if info.Packet == nil {
		b.WriteString("; its content is no longer stored")
	}
	return b.String()
}
