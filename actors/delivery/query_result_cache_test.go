package delivery

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// resultLookups is how often memory had a result, and how often the state was read for one.
func (d *deliveryHarness) resultLookups() (text string) {
	families, err := d.registry.Gather()
	if err != nil {
		d.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() { // in the order of their labels
			if f.GetName() == "waystation_actors_results_total" {
				text += fmt.Sprintf("%s %v ", m.GetLabel()[0].GetValue(), m.GetCounter().GetValue())
			}
		}
	}
	return text
}

// A repeated request is served from the cache, by id or sequence, until the result expires or its
// group is deleted.
func TestHotResults(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", func(c *repository.GroupConfig) {
			c.ResultTTLMs = uint64(time.Hour.Milliseconds())
			c.SetKindTTL("short", uint64(time.Minute.Milliseconds()))
		})
		d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "long"}), actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "brief", Kind: "short"}))
		w := d.open(SessionConfig{Group: "g", Credit: 2})
		b := w.want(2, "[1 2]")
		for i := range b {
			x := done(&b[i])
			x.Result = fmt.Appendf(nil, "result %d", i+1)
			w.settle(x).want("OK")
		}
		for i := range 3 {
			want(t, "by id", d.ask(query.ResultQuery{ID: "long"}), "done 1 result 1")
			want(t, "by number", d.ask(query.ResultQuery{Seq: 1}), "done 1 result 1")
			want(t, "the brief one", d.ask(query.ResultQuery{Seq: 2}), "done 2 result 2")
			if got, want := d.resultLookups(), fmt.Sprintf("memory %d state 2 ", 3*i+1); got != want {
				t.Errorf("from memory and from the state: %s, want %s", got, want)
			}
		}
		actorstest.Pass(2 * time.Minute)
		d.send("r", 1) // log time goes on with what is applied
		want(t, "the brief one after its time", d.ask(query.ResultQuery{Seq: 2}), "done 2 ")
		want(t, "the long one", d.ask(query.ResultQuery{Seq: 1}), "done 1 result 1")
		actorstest.Pass(2 * time.Hour)
		d.send("r", 1)
		want(t, "the long one after its time", d.ask(query.ResultQuery{Seq: 1}), "done 1 ")
	})
}

// The cache is bounded in bytes.
func TestHotResultsAreBounded(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		const room = 64 << 10
		d := newDeliveryHarness(t, func(s *harnessSettings) { s.query.ResultCacheBytes = room })
		d.group("g", nil)
		const n = 64
		d.send("r", n)
		w := d.open(SessionConfig{Group: "g", Credit: n, MaxBatch: 32})
		for left := n; left > 0; {
			b := w.take(32)
			for i := range b {
				x := done(&b[i])
				x.Result = []byte(strings.Repeat("x", 4<<10))
				w.settle(x).want("OK")
			}
			left -= len(b)
		}
		for seq := range repository.Seq(n) {
			got, err := d.queries.Result(context.Background(), query.ResultQuery{Repo: "r", Group: "g", Seq: seq + 1})
			if err != nil || len(got.Result) != 4<<10 {
				t.Fatalf("result %d: %v", seq+1, err)
			}
			if size := int(d.counter("waystation_actors_hot_results_bytes")); size > room {
				t.Fatalf("%d bytes are kept after %d results", size, seq+1)
			}
		}
		if int(d.counter("waystation_actors_hot_results_bytes")) == 0 {
			t.Error("nothing is kept")
		}
	})
}
