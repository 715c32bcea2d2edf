package event

import (
	"context"
	"fmt"
	"log/slog"
)

// Handler returns a handler that records events in j, whatever next's level is, and passes all lines on to next.
// The text of each attribute goes through rewrite first, which must not block or log.
func (j *Journal) Handler(next slog.Handler, rewrite func(string) string) slog.Handler {
	return &handler{journal: j, next: next, rewrite: rewrite}
}

type handler struct {
	journal *Journal
	next    slog.Handler
	rewrite func(string) string
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if m, ok := a.Value.Any().(eventAttr); ok {
			m.cause = h.rewrite(m.cause)
			h.journal.add(r.Time, m)
			a.Value = m.LogValue()
		}
		out.AddAttrs(h.rewritten(a))
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, out)
}

// rewritten applies rewrite to an attribute's text. A value whose text does not change keeps its
// type.
func (h *handler) rewritten(a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case string, error, fmt.Stringer:
		before := fmt.Sprint(v)
		if after := h.rewrite(before); after != before {
			return slog.String(a.Key, after)
		}
	}
	return a
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	list := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		list[i] = h.rewritten(a)
	}
	return h.journal.Handler(h.next.WithAttrs(list), h.rewrite)
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return h.journal.Handler(h.next.WithGroup(name), h.rewrite)
}
