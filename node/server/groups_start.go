package server

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// start sets where a group that is made begins.
func (x *settingsUpdate) start(c *repository.GroupConfig, makes bool) {
	if x.s.GetStart() == "" {
		return
	}
	start, atMs, ok := parseStart(x.s.GetStart())
	switch {
	case !ok:
		x.refuse("start", "must be earliest, latest, or a time since 1970 such as 2026-12-01T08:00:00Z")
	case !makes && (start != c.Start || atMs != c.StartMs):
		x.refuse("start", "cannot be changed: create another group")
	default:
		c.Start, c.StartMs = start, atMs
	}
}

// parseStart reads what startText wrote. Between two milliseconds the later one counts,
// so that nothing from before the time is the group's.
func parseStart(text string) (start repository.Start, atMs int64, ok bool) {
	for _, s := range []repository.Start{repository.StartEarliest, repository.StartLatest} {
		if s.String() == text {
			return s, 0, true
		}
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	at := t.Add(time.Millisecond - time.Nanosecond).UnixMilli()
	return repository.StartTime, at, err == nil && at >= 0
}

// formatStart is a group's start as the API has it.
func formatStart(c *repository.GroupConfig) string {
	if c.Start == repository.StartTime {
		return time.UnixMilli(c.StartMs).UTC().Format(time.RFC3339Nano)
	}
	return c.Start.String()
}
