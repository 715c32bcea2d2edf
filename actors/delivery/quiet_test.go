package delivery

import (
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// While a partition has no entries its log time stands still. Results and ids end at their time all the same.
func TestTimePassesInAQuietPartition(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		d := newDeliveryHarness(t, nil)
		d.group("g", func(c *repository.GroupConfig) { c.ResultTTLMs = uint64(time.Hour.Milliseconds()) })
		named := actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "one"})
		d.publish(named)
		w := d.open(SessionConfig{Group: "g", Credit: 1})
		x := done(&w.want(1, "[1]")[0])
		x.Result = []byte("found nothing")
		w.settle(x).want("OK")
		actorstest.Pass(time.Hour - time.Millisecond)
		want(t, "to the end", d.ask(query.ResultQuery{ID: "one"}), "done 1 found nothing")
		if a := d.publish(named)[0]; !a.duplicate || a.seq != 1 {
			t.Errorf("resend within the hour: %+v", a)
		}
		actorstest.Pass(time.Millisecond)
		p := d.partition("r")
		_ = p.View(func(m *repository.View) error {
			if now := time.Now().UnixMilli(); m.LogTime() > now-time.Minute.Milliseconds() {
				t.Errorf("the partition was not quiet: its time is %d, now %d", m.LogTime(), now)
			}
			return nil
		})
		want(t, "by its number", d.ask(query.ResultQuery{Seq: 1}), "done 1 ")
		want(t, "by its id", d.ask(query.ResultQuery{ID: "one"}), "NOT_FOUND packet_id")
		if a := d.publish(named)[0]; a.duplicate || a.seq != 2 {
			t.Errorf("sent again after an hour: %+v", a)
		}
	})
}
