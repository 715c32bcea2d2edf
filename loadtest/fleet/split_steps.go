package fleet

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// Most steps of a split take milliseconds, so a kill from outside would miss them. Instead, the fleet creates a trigger file that is named
// after a step. The first node that logs this step renames the file, and blocks its split. The fleet sees the new name, and kills that node.

// SplitSteps returns the steps of a split in order, as a node logs them.
func SplitSteps() []string { return []string{"preparing", "sealed", "starting", "retiring"} }

const (
	splitStepMessage = "split step"
	triggerPoll      = 5 * time.Millisecond
	// haltLimit is how long a node waits to be killed.
	haltLimit = time.Minute
)

func triggerFile(dir, step string) string { return filepath.Join(dir, "kill-at-"+step) }

func claimFile(dataDir string) string { return dataDir + ".halted" }

// HaltInSplits wraps a node's log handler, so that Fleet.KillInSplit can kill the node at an exact step.
func HaltInSplits(h slog.Handler, spec *Spec) slog.Handler { return splitHalter{h, spec.DataDir} }

type splitHalter struct {
	slog.Handler
	dataDir string
}

func (splitHalter) Enabled(context.Context, slog.Level) bool { return true }

func (h splitHalter) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == splitStepMessage {
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "step" && os.Rename(triggerFile(filepath.Dir(h.dataDir), a.Value.String()), claimFile(h.dataDir)) == nil {
				cadence.Sleep(ctx, haltLimit)
			}
			return true
		})
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h splitHalter) WithAttrs(attrs []slog.Attr) slog.Handler {
	return splitHalter{h.Handler.WithAttrs(attrs), h.dataDir}
}

func (h splitHalter) WithGroup(name string) slog.Handler {
	return splitHalter{h.Handler.WithGroup(name), h.dataDir}
}

// KillInSplit kills the first node that reaches a step of a split, and restarts it after the time away. It returns when that node serves
// again, or when ctx ends before any node has reached the step. The restart runs under the longer-lived context life. The nodes need
// Spec.HaltsInSplits, and no other fault may run concurrently.
func (f *Fleet) KillInSplit(ctx, life context.Context, step string, away time.Duration, began func(what string)) error {
	trigger := triggerFile(f.cfg.Dir, step)
	if err := os.WriteFile(trigger, nil, 0o600); err != nil {
		return fmt.Errorf("create trigger: %w", err)
	}
	for waiting := true; waiting; {
		if waiting = cadence.Sleep(ctx, triggerPoll); !waiting {
			_ = os.Remove(trigger) // fails if a node has just claimed it
		}
		for _, n := range f.nodes {
			if os.Remove(claimFile(n.spec.DataDir)) == nil {
				began(fmt.Sprintf("kill %s at the step %s", n.Name(), step))
				return n.KillAndRestart(life, away)
			}
		}
	}
	return nil
}
