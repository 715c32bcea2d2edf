package clienttest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/provider"
	"github.com/waystation/waystation/internal/testkit"
)

// moveHouse sends two addresses of one customer to a handler whose database is down for the given time.
func (a *actorTest) moveHouse(outage time.Duration) {
	back := time.Now().Add(outage)
	a.publish(kinds("customer", "old-street", "new-street")...)
	a.work(func(_ context.Context, d *client.Delivery) error {
		if time.Now().Before(back) {
			return errors.New("the database is down")
		}
		a.note("%s", d.Kind)
		return nil
	})
}

func (a *actorTest) onlyDeadLetter() client.DeadLetter {
	a.t.Helper()
	dead, _, err := a.c.DeadLetters(a.t.Context(), client.DeadLetterQuery{Group: "g"})
	if err != nil || len(dead) != 1 {
		a.t.Fatalf("dead letters: %v, %v", dead, err)
	}
	return dead[0]
}

func TestOutageKeepsTheOrderWithoutARedrive(t *testing.T) {
	for _, stateful := range []bool{false, true} {
		withActors(t, client.GroupSettings{Stateful: &stateful}, func(a *actorTest) {
			a.moveHouse(22 * time.Second)
			a.after(time.Minute, "old-street", "new-street")
		})
	}
}

func TestPacketThatRunsOutOfAttemptsBlocksUntilItsRedrive(t *testing.T) {
	withActors(t, client.GroupSettings{Stateful: new(false), BackoffMax: new(time.Second)}, func(a *actorTest) {
		a.moveHouse(40 * time.Second)
		a.after(time.Minute)
		testkit.Equal(a.t, "attempts", int(a.onlyDeadLetter().Attempts), 25)
		testkit.NoError(a.t, a.c.RedriveDeadLetter(a.t.Context(), "g", "customer", 1))
		a.after(time.Second, "old-street", "new-street")
	})
}

func TestRejectionLetsTheRepositoryContinue(t *testing.T) {
	withActors(t, client.GroupSettings{Stateful: new(false)}, func(a *actorTest) {
		a.publish(kinds("r", "bad", "good")...)
		a.work(func(_ context.Context, d *client.Delivery) error {
			if a.note("%s", d.Kind); d.Kind == "bad" {
				return client.Dead(nil)
			}
			return nil
		})
		a.after(time.Second, "bad", "good")
	})
}

func TestFallbackIsPaidForFiveTimes(t *testing.T) {
	for _, primary := range []error{errors.New("counted"), client.Uncharged(errors.New("free"))} {
		withActors(t, client.GroupSettings{Stateful: new(false)}, func(a *actorTest) {
			a.publish(kinds("r", "a", "b")...)
			fallback := client.WithFallback(func(_ context.Context, d *client.Delivery) error {
				a.note("%s", d.Kind)
				return provider.Costly(errors.New("the answer broke off"))
			})
			a.background(func(ctx context.Context) error {
				return a.c.Work(ctx, "g", func(context.Context, *client.Delivery) error { return primary }, fallback)
			})
			a.after(time.Minute, "a", "a", "a", "a", "a")
		})
	}
}
