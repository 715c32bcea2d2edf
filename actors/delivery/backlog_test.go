package delivery

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func TestFullBacklogNamesTheSlowestGroup(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.configure(func(c *repository.Config) { c.BacklogPackets = 2 })
		d.group("h", nil)
		for _, full := range []bool{false, true} {
			d.send("r", 1)
			testkit.Equal(t, "full", testkit.Must(d.queries.Repository(t.Context(), "r")).Full, full)
		}
		names := func(group string) {
			t.Helper()
			if r := d.publish(actorstest.PlainPacket("r", "x"))[0].refusal; r == nil || !strings.Contains(r.Message, group) {
				t.Errorf("%v does not name %s", r, group)
			}
		}
		names(`"g"`)
		names("r: the repository's backlog is full (the cluster has --backlog-packets 2,")
		w := d.open(SessionConfig{})
		w.allDone(w.take(2))
		names(`"g"`) // remembered
		actorstest.Pass(5 * time.Second)
		names(`"h"`)
		size := testkit.Must(d.queries.Repository(t.Context(), "r")).BacklogBytes
		for _, room := range []uint64{0, size/2 - 1, size / 2} { // it has two packets
			d.configure(func(c *repository.Config) { c.BacklogBytes = size + room })
			testkit.Equal(t, "full of bytes", testkit.Must(d.queries.Repository(t.Context(), "r")).Full, room < size/2)
		}
	})
}

func TestFullBacklogSaysWhenThereIsRoom(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.relay.Partitions = 1 })
		d.group("g", nil)
		cfg := repository.DefaultConfig()
		cfg.Version, cfg.BacklogPackets = 2, 4
		done := make(chan error, 1)
		d.relay.Partitions()[0].Command(func(b *repository.EntryBuilder) { b.AddConfigure(&cfg) }, func(_ *repository.Results, err error) { done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		refused := func(want time.Duration) {
			t.Helper()
			a := d.publish(actorstest.Packet(wire.PacketFields{RepoID: "acme/api"}))[0]
			if a.refusal == nil || a.refusal.Code != refuse.CodeResourceExhausted {
				t.Fatalf("a packet too many: %v, want it refused for now", a.refusal)
			}
			if got := a.refusal.RetryAfter.Round(10 * time.Millisecond); got != want {
				t.Errorf("a packet too many may come again after %v, want %v", got, want)
			}
		}
		w := d.open(SessionConfig{Credit: 4})
		d.send("acme/api", 4)
		refused(time.Second)
		full := func(want bool) {
			t.Helper()
			if info, err := d.queries.Repository(context.Background(), "acme/api"); err != nil || info.Full != want {
				t.Errorf("full: %+v, %v; want %v", info, err, want)
			}
		}
		full(true)
		w.allDone(w.take(4)[:2])
		actorstest.Pass(time.Second)
		full(false)
		d.send("acme/api", 2) // as many as have left in one second
		refused(500 * time.Millisecond)
	})
}
