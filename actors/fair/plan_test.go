package fair

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestPlan(t *testing.T) {
	for _, tc := range []struct {
		name  string
		ready []int
		want  int
		plans string
	}{
		{"shares", []int{5, 5, 5}, 3, "[{0 1} {1 1} {2 1}] [{1 1} {2 1} {0 1}]"},
		{"only who has", []int{0, 9, 0, 9}, 4, "[{1 2} {3 2}] [{1 2} {3 2}]"},
		{"what some can't fill", []int{1, 9}, 6, "[{0 1} {1 5}] [{1 5} {0 1}]"},
		{"one lane left over", []int{1, 9}, 4, "[{0 1} {1 3}] [{1 3} {0 1}]"},
		{"fewer than partitions", []int{9, 9, 9}, 1, "[{0 1}] [{1 1}]"},
		{"nothing there", []int{0, 0}, 5, "[] []"},
		{"nothing wanted", []int{3}, 0, "[] []"},
		{"no partitions", nil, 3, "[] []"},
	} {
		if got := fmt.Sprint(PlanShares(tc.ready, tc.want, 0, nil), " ", PlanShares(tc.ready, tc.want, 1, nil)); got != tc.plans {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.plans)
		}
	}
}

func TestPlanTakesNoMoreThanIsWantedOrReady(t *testing.T) {
	for want, shares := range map[int]string{-1: "[]", 9: "[{0 5} {1 3} {2 1}]", 99: "[{0 9} {1 9} {2 1}]"} {
		testkit.Equal(t, fmt.Sprint("shares of ", want), fmt.Sprint(PlanShares([]int{9, 9, 1}, want, 0, nil)), shares)
	}
}
