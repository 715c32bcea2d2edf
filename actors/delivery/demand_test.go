package delivery

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
)

// Demand is reported before any worker connects, includes leased repositories, and ends when they
// are settled.
func TestDemand(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		want := func(group string, least, most int) {
			t.Helper()
			actorstest.Pass(time.Second)
			if n, _, _ := d.service.countDemand(); n[group] < least || n[group] > most {
				t.Errorf("demand of %s is %d, want %d to %d", group, n[group], least, most)
			}
		}
		d.group("early", nil)
		want("early", 0, 0)
		for i := range 20 {
			d.send(fmt.Sprint("r", i), 3)
		}
		d.group("late", nil)
		want("late", 1, 20) // not indexed yet
		w := d.open(SessionConfig{Group: "late", Credit: 15})
		held := w.take(15)
		want("late", 20, 20)
		w.SetCredit(100)
		held = append(held, w.take(45)...)
		want("late", 20, 20)
		w.allDone(held)
		want("late", 0, 0)
		// For a group that starts at a time, the backlog is unknown until a worker connects.
		since := func(ms int64) func(*repository.GroupConfig) {
			return func(c *repository.GroupConfig) { c.Start, c.StartMs = repository.StartTime, ms }
		}
		d.group("since", since(1))
		want("since", 1, 20)
		d.group("until", since(time.Now().Add(time.Hour).UnixMilli()))
		want("until", 0, 0)
		d.open(SessionConfig{Group: "since", Credit: 100}).take(60)
		want("since", 20, 20)
	})
}
