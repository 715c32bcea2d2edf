package fair

import (
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestAsideLanesTakeTurns(t *testing.T) {
	var a variantLaneQueue
	for i := range 30 {
		a.push(ReadyLane{Repo: fmt.Sprint(i), Priority: repository.Priority(i / 10)}, 30)
	}
	testkit.Equal(t, "known lane when full", fmt.Sprint(a.push(ReadyLane{Repo: "0", Priority: 0}, 30)), "true false")
	var got []string
	for range 9 {
		l, _ := a.pop()
		got = append(got, l.Repo)
	}
	testkit.Equal(t, "order", strings.Join(got, " "), "0 1 2 10 3 4 5 20 6")
}

func TestAsideLanesAreBounded(t *testing.T) {
	var a variantLaneQueue
	for i, repo := range []string{"low", "normal", "high", "high", "more"} {
		priority := repository.Priority(max(2-i, 0))
		there, added := a.push(ReadyLane{Repo: repo, Priority: priority}, 3)
		if there != (i < 4) || added != (i < 3) {
			t.Errorf("push %d: there %v, added %v", i, there, added)
		}
	}
	got := ""
	for range 4 {
		l, ok := a.pop()
		got += fmt.Sprint(l.Repo, ok, " ")
	}
	if got != "hightrue normaltrue lowtrue false " {
		t.Errorf("popped %s", got)
	}
	a.push(ReadyLane{Repo: "low", Priority: repository.PriorityLow}, 3)
	a.push(ReadyLane{Repo: "high", Priority: repository.PriorityHigh}, 3)
	if l, _ := a.pop(); l.Repo != "low" {
		t.Errorf("popped %s in the low ones' turn", l.Repo)
	}
}
