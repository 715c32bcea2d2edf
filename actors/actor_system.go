package actors

import (
	"context"
	"log/slog"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
)

// actorSystemBuckets is how many buckets of 32 maps the actor system keeps its actors in. It makes 1,024, with
// hardly an actor in each map: then whoever starts or stops one waits for the memory at each step.
const actorSystemBuckets = 16

// shrinkProcessRegistry must be called before there are any actors. What the system itself has registered, its
// event stream, is for other machines to find.
func shrinkProcessRegistry(s *actor.ActorSystem) {
	pids := s.ProcessRegistry.LocalPIDs
	pids.LocalPIDs = slices.Clone(pids.LocalPIDs[:actorSystemBuckets])
}

// warningsOnlyHandler lets warnings and errors pass.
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
