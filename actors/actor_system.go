package actors

import (
	"context"
	"log/slog"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
)

// actorSystemBuckets is the number of buckets, of 32 maps each, in protoactor's process registry.
// The default of 1,024 leaves most maps nearly empty, so that each start and stop of an actor
// misses the CPU cache several times.
const actorSystemBuckets = 16

// shrinkProcessRegistry must be called before the first actor starts. It makes the system's event
// stream unreachable by name, which matters only to remote actors.
func shrinkProcessRegistry(s *actor.ActorSystem) {
	pids := s.ProcessRegistry.LocalPIDs
	pids.LocalPIDs = slices.Clone(pids.LocalPIDs[:actorSystemBuckets])
}

// warningsOnlyHandler drops log records below the level Warn.
type warningsOnlyHandler struct{ slog.Handler }

// Enabled is false below Warn.
func (q warningsOnlyHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && q.Handler.Enabled(ctx, level)
}

// WithAttrs keeps the threshold.
func (q warningsOnlyHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnlyHandler{q.Handler.WithAttrs(attrs)}
}

// WithGroup keeps the threshold.
func (q warningsOnlyHandler) WithGroup(name string) slog.Handler {
	return warningsOnlyHandler{q.Handler.WithGroup(name)}
}
