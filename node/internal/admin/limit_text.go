package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/apijson"
)

// maxLimitPeriod is the longest period of any limit. A test holds waystation.proto against it.
const maxLimitPeriod = 24 * time.Hour

// parseLimit reads a limit that is written as text: a count for packets in flight, and otherwise one or more windows.
// It returns nothing for "" and "0". label starts the message of an error.
func (u *settingsUpdate) parseLimit(field, label string, kind repository.Resource, text string) (list []repository.Limit) {
	if text = strings.TrimSpace(text); text == "" {
		return nil
	}
	if kind == repository.ResourceSlots {
		n, err := apijson.ParseCount(text)
		if err != nil || n > kind.MaxLimit() {
			u.refuse(field, "%s%.80q: want a whole number up to %d, or 0 for no limit", label, text, kind.MaxLimit())
		}
		return u.checkWindows(field, label, kind, []repository.Limit{{Most: n}})
	}
	windows, err := apijson.ParseWindows(text)
	if err != nil {
		u.refuse(field, "%s%.80q: %v; separate several windows with commas, as in 50/m,1000/d", label, text, err)
	}
	for _, w := range windows {
		if w.Period != 0 && (w.Period < time.Second || w.Period > maxLimitPeriod) {
			u.refuse(field, "%s%.80q: a period must be from 1s to 1d", label, text)
		}
		if w.Period == time.Second { // see settingsUpdate.periods
			w.Period = 0
		}
		list = append(list, repository.Limit{Most: uint64(w.N), Period: repository.Period(w.Period.Milliseconds())})
	}
	return u.checkWindows(field, label, kind, list)
}

// checkWindows validates the windows of one limit, and returns them without a single window of 0.
func (u *settingsUpdate) checkWindows(field, label string, kind repository.Resource, list []repository.Limit) []repository.Limit {
	if len(list) == 1 && list[0].Most == 0 {
		return nil
	}
	if len(list) > repository.MaxWindows {
		u.refuse(field, "%shas %d windows: give at most %d", label, len(list), repository.MaxWindows)
		return nil
	}
	most := kind.MaxLimit()
	for i, x := range list {
		if x.Most == 0 || x.Most > most {
			u.refuse(field, "%s%s: each window must allow 1 to %d; a single 0 removes the limit", label, repository.FormatLimit(kind, list), most)
		} else if slices.ContainsFunc(list[:i], func(y repository.Limit) bool { return y.Period == x.Period }) {
			u.refuse(field, "%s%s has two windows with the same period: keep one of them", label, repository.FormatLimit(kind, list))
		}
	}
	return list
}
