package admin

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/actors/repository"
)

// The method periods normalizes the periods of the group's limits. It stores a period of one second as 0. A per-second limit is then
// stored as in earlier versions, and needs no new feature level.
func (u *settingsUpdate) periods(c *repository.GroupConfig) {
	u.period("rate_period", "rate_limit", u.s.RateLimit, u.s.RatePeriod, c.RateLimit, &c.RatePeriodMs)
	u.period("budget_period", "budget", u.s.Budget, u.s.BudgetPeriod, c.Budget, &c.BudgetPeriodMs)
}

func (u *settingsUpdate) period(field, limitField string, givenLimit *uint32, given *durationpb.Duration, limit uint64, periodMs *uint64) {
	switch {
	case *periodMs == ms(time.Second), givenLimit != nil && (given == nil || limit == 0): // a limit without a period is per second
		*periodMs = 0
	case *periodMs != 0 && limit == 0:
		u.refuse(field, "requires %s: set it too", limitField)
	}
}

// The method newest checks newest_by, and the settings debounce and stop_superseded. Clearing a setting also clears its dependent settings.
func (u *settingsUpdate) newest(c *repository.GroupConfig) {
	s := u.s
	if by := s.GetNewestBy(); by != "" && by != "repo" && by != "kind" {
		u.checkMetadataName("newest_by", by, "repo, kind", "meta:branch")
	}
	if c.NewestBy == "" && s.Debounce == nil {
		c.DebounceMs = 0
	}
	if c.NewestBy == "" && s.StopSuperseded == nil {
		c.StopSuperseded = false
	}
	if c.DebounceMs == 0 && s.DebounceMax == nil {
		c.DebounceMaxMs = 0
	}
	const needsNewestBy = "requires newest_by, which says when a packet replaces another: set it too"
	switch debounce := time.Duration(c.DebounceMs) * time.Millisecond; {
	case c.NewestBy == "" && c.DebounceMs != 0:
		u.refuse("debounce", needsNewestBy)
	case c.NewestBy == "" && c.StopSuperseded:
		u.refuse("stop_superseded", needsNewestBy)
	case c.DebounceMaxMs != 0 && c.DebounceMs == 0:
		u.refuse("debounce_max", "requires debounce, whose wait it bounds: set it too")
	case c.DebounceMaxMs != 0 && c.DebounceMaxMs < c.DebounceMs:
		u.refuse("debounce_max", "must be at least debounce, which is %v, or 0 for no bound", debounce)
	case c.TimeToLiveMs != 0 && c.DebounceMs >= c.TimeToLiveMs:
		u.refuse("time_to_live", "must be above debounce, which is %v: packets would expire before they are delivered", debounce)
	}
}

// checkMetadataName checks a setting of the form meta:NAME. others lists the setting's other values for the message.
func (u *settingsUpdate) checkMetadataName(field, value, others, example string) {
	switch name, isMeta := strings.CutPrefix(value, "meta:"); {
	case !isMeta:
		u.refuse(field, "%.80q: want %s, or meta: and a name in the packets' metadata, such as %s", value, others, example)
	case name == "" || name != strings.TrimSpace(name):
		u.refuse(field, "%.80q: want a name directly after meta:, such as %s", value, example)
	}
}
