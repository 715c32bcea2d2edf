package delivery

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestLeaseOfADeletedGroupFreesItsMemoryWhenItExpires(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 1)
		h := testkit.Must(d.service.Open(t.Context(), SessionConfig{Group: "g", LeaseMs: 1000}))
		actorstest.Pass(100 * time.Millisecond)
		testkit.Equal(t, "deliveries", len(h.Take(1, nil)), 1)
		id, connection := testkit.Must(d.service.GroupID("g")), weak.Make(h)
		for _, p := range d.relay.Partitions() {
			d.command(p, func(e *repository.EntryBuilder) { e.AddDropGroup(id) })
		}
		d.service.ForgetGroup(id, false)
		actorstest.Pass(time.Minute)
		for range 3 { // repeat, because a sync.Pool keeps its objects for two garbage collections
			runtime.GC()
		}
		testkit.Equal(t, "the worker's connection is collected", connection.Value() == nil, true)
	})
}
