package admin

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestPeriodsFollowTheirLimits(t *testing.T) {
	for fields, want := range map[string][4]uint64{
		`"max_batch":1`:                       {50, 60_000, 900, 3_600_000},
		`"rate_limit":7`:                      {7, 0, 900, 3_600_000}, // an older client sends no period
		`"rate_limit":7,"rate_period":"1s"`:   {7, 0, 900, 3_600_000},
		`"rate_limit":0,"rate_period":"60s"`:  {0, 0, 900, 3_600_000},
		`"rate_period":"90s"`:                 {50, 90_000, 900, 3_600_000},
		`"budget":8`:                          {50, 60_000, 8, 0},
		`"budget":0`:                          {50, 60_000, 0, 0},
		`"budget":8,"budget_period":"86400s"`: {50, 60_000, 8, 86_400_000},
	} {
		c := repository.DefaultGroupConfig("g")
		c.RateLimit, c.RatePeriodMs, c.Budget, c.BudgetPeriodMs = 50, 60_000, 900, 3_600_000
		testkit.NoError(t, applyGroupSettings(&c, settingsOf(t, fields), false))
		testkit.Equal(t, fields, [4]uint64{c.RateLimit, c.RatePeriodMs, c.Budget, c.BudgetPeriodMs}, want)
	}
}

func TestLimitsAndNewestAreChecked(t *testing.T) {
	const by = `"newest_by":"repo",`
	for fields, want := range map[string]string{
		`"rate_period":"60s"`: "rate_period", `"budget_period":"60s"`: "budget_period",
		`"rate_limit":1,"rate_period":"0.999s"`: "rate_period", `"budget":1,"budget_period":"86401s"`: "budget_period",
		`"rate_limit":120,"rate_period":"60s","worker_rate":9,"worker_rate_min":2`: "",
		`"rate_limit":119,"rate_period":"60s","worker_rate":9,"worker_rate_min":2`: "worker_rate_min",
		`"newest_by":"kind"`: "", `"newest_by":"meta:header:x-branch"`: "", `"newest_by":"branch"`: "newest_by",
		`"newest_by":"meta:"`: "newest_by", `"newest_by":"meta: branch"`: "newest_by",
		`"debounce":"1s"`: "debounce", `"stop_superseded":true`: "stop_superseded", `"stop_superseded":false,"debounce":"0s"`: "",
		by + `"debounce_max":"1s"`: "debounce_max", by + `"debounce":"2s","debounce_max":"1s"`: "debounce_max",
		by + `"debounce":"2s","debounce_max":"2s"`: "", by + `"debounce":"9s","time_to_live":"9s"`: "time_to_live",
	} {
		c := repository.DefaultGroupConfig("g")
		testkit.Equal(t, fields, refusedField(applyGroupSettings(&c, settingsOf(t, fields), true)), want)
	}
}

func TestRemovingASettingRemovesThoseThatRequireIt(t *testing.T) {
	for fields, want := range map[string][]any{
		`"newest_by":""`:     {"", uint64(0), uint64(0), false},
		`"debounce":"0s"`:    {"repo", uint64(0), uint64(0), true},
		`"newest_by":"kind"`: {"kind", uint64(1), uint64(2), true},
	} {
		c := repository.DefaultGroupConfig("g")
		c.NewestBy, c.DebounceMs, c.DebounceMaxMs, c.StopSuperseded = "repo", 1, 2, true
		testkit.NoError(t, applyGroupSettings(&c, settingsOf(t, fields), false))
		testkit.Equal(t, fields, []any{c.NewestBy, c.DebounceMs, c.DebounceMaxMs, c.StopSuperseded}, want)
	}
}

// A group's first limits are checked against waystation.proto, and all other limits against the values in Go.
func TestLargestLimitsMatchTheAPI(t *testing.T) {
	for name, want := range map[string]any{
		"rate_limit":    repository.ResourcePackets.MaxLimit(),
		"budget":        repository.ResourceCost.MaxLimit(),
		"max_in_flight": repository.ResourceSlots.MaxLimit(),
		"rate_period":   maxLimitPeriod,
		"budget_period": maxLimitPeriod,
	} {
		s, _ := setting.Find(&waystationv1.GroupSettings{}, name)
		testkit.Equal(t, name, s.GetMax(), fmt.Sprint(want))
	}
}
