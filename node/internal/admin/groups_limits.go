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

// The API shows a rate limit or a budget as its window with the shortest period, and a text with the others. In the
// record a window stays where it was first stored, so that it keeps its count when other windows change.

// shortestFirst returns a copy of c that has only the shortest window of each limit, and the other windows by kind.
func shortestFirst(c *repository.GroupConfig) (shown repository.GroupConfig, more [2][]repository.Limit) {
	own := c.OwnLimits()
	first := repository.LimitSet{repository.ResourceSlots: own[repository.ResourceSlots]}
	for kind := range more {
		if list := own.Windows(repository.Resource(kind)); len(list) > 0 {
			first[kind], more[kind] = list[0], list[1:]
		}
	}
	shown = *c
	shown.SetOwnLimits(first)
	return shown, more
}

// windows stores the group's rate limit and budget. c has their new first windows, `was` is what was stored before, and
// `more` are the further windows that the API showed before.
func (u *settingsUpdate) windows(c *repository.GroupConfig, was repository.LimitSet, more [2][]repository.Limit) {
	first := c.OwnLimits()
	for i, x := range []struct {
		field, moreField string
		given            *uint32
		moreGiven        *string
	}{{"rate_limit", "more_rate_limits", u.s.RateLimit, u.s.MoreRateLimits}, {"budget", "more_budgets", u.s.Budget, u.s.MoreBudgets}} {
		kind := repository.Resource(i)
		if x.moreGiven != nil {
			more[kind] = u.parseLimit(x.moreField, "", kind, *x.moreGiven)
		} else if x.given != nil {
			more[kind] = nil
		}
		was.SetWindows(kind, u.checkWindows(x.field, "", kind, append([]repository.Limit{first[kind]}, more[kind]...)))
	}
	was[repository.ResourceSlots] = first[repository.ResourceSlots]
	c.SetOwnLimits(was)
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
