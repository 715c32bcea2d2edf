package clienttest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

func TestOperatorManagesStatesAndTimers(t *testing.T) {
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		const repos = 120 // more than a page
		t, ctx := a.t, a.t.Context()
		for i := range repos {
			repo := fmt.Sprintf("r%03d", i)
			testkit.NoError(t, a.c.SetState(ctx, "g", repo, []byte(repo)))
			a.publish(client.Packet{RepoID: repo, Timer: "t", TimerIn: time.Hour, Kind: "k"})
		}
		states, timers := 0, 0
		for x, err := range a.c.AllStates(ctx, "g", "r") {
			testkit.Prints(t, "state", fmt.Sprintf("r%03d 4 <nil>", states), x.RepoID, x.Bytes, err)
			states++
		}
		for x, err := range a.c.AllTimers(ctx, "") {
			testkit.Prints(t, "timer", fmt.Sprintf("r%03d t k 1h0m0s <nil>", timers), x.RepoID, x.Name, x.Kind, time.Until(x.DueAt).Round(time.Minute), err)
			timers++
		}
		testkit.Equal(t, "listed", [2]int{states, timers}, [2]int{repos, repos})
		testkit.Equal(t, "state", string(testkit.Must(a.c.State(ctx, "g", "r007"))), "r007")
		for _, want := range []bool{true, false} {
			testkit.Equal(t, "deleted", testkit.Must(a.c.DeleteState(ctx, "g", "r007")), want)
			testkit.Equal(t, "cancelled", testkit.Must(a.c.CancelTimer(ctx, "r007", "t")), want)
		}
		testkit.Equal(t, "deleted state", testkit.Must(a.c.State(ctx, "g", "r007")), nil)
		testkit.Equal(t, "code for a missing group", client.ErrorCode(testkit.ErrorOf(a.c.State(ctx, "missing", "r007"))), client.CodeNotFound)
	})
}
