package delivery

import (
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// corePartition is a partition whose reads go to another core.
type corePartition struct {
	*actors.Partition
	core *repository.View
}

func (p *corePartition) View(f func(*repository.View) error) error { return f(p.core) }

// Whichever read fails, the caller gets INTERNAL and not a part of the answer.
func TestEveryFailedReadFailsItsQuery(t *testing.T) {
	withDelivery(t, func(s *harnessSettings) { s.relay.Partitions = 1 }, func(t *testing.T, d *deliveryHarness) {
		d.group("h", nil)
		for _, id := range []string{"done", "dead", "leased"} {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: id}))
		}
		w := d.open(SessionConfig{})
		held := w.take(3)
		first := done(&held[0])
		first.Result = []byte("result")
		w.settle(first, dead(&held[1], "why")).want("OK", "OK")
		w.take(1)
		actorstest.Pass(0)

		ctx, p := t.Context(), &corePartition{Partition: d.partition("r")}
		h := testkit.Must(query.New(query.DefaultConfig(), actorstest.Partitions[query.Partition]{p}, d.service, slog.New(slog.DiscardHandler), prometheus.NewRegistry()))
		lookup := func(name query.PacketName) func() error {
			return func() error { return testkit.ErrorOf(h.Lookup(ctx, "r", name)) }
		}
		result := func(q query.ResultQuery) func() error {
			q.Repo, q.Group = "r", "g"
			return func() error { return testkit.ErrorOf(h.Result(ctx, q)) }
		}
		for name, c := range map[string]struct {
			repeats bool // it first tries without a barrier, and ignores that error
			call    func() error
		}{
			"done packet":       {false, lookup(query.PacketName{Seq: 1})},
			"dead packet by id": {false, lookup(query.PacketName{ID: "dead"})},
			"leased packet":     {false, lookup(query.PacketName{Seq: 3})},
			"id or sequence":    {true, lookup(query.PacketName{ID: "2", OrSequence: true})},
			"result":            {true, result(query.ResultQuery{ID: "done"})},
			"pending result":    {true, result(query.ResultQuery{Seq: 3})},
			"repository":        {false, func() error { return testkit.ErrorOf(h.Repository(ctx, "r")) }},
			"packets":           {false, func() error { _, _, err := h.ReadPackets(ctx, "r", 0, 0); return err }},
			"dead letters":      {false, func() error { _, _, err := h.DeadLetters(ctx, query.DeadLetterQuery{Group: "g"}); return err }},
		} {
			for n, failed := 1, true; failed; n++ {
				var r *failingReader
				p.core, r = failingCore(d.state, n)
				r.persistent = c.repeats
				got := actorstest.CodeOf(c.call())
				if failed = r.failed; got != "OK" && !failed || failed && got != refuse.CodeInternal && (!c.repeats || name == "id or sequence" || got != "OK") {
					t.Errorf("%s at read %d, which fails: %v: %s", name, n, failed, got)
				}
			}
		}
	})
}

// failingReader fails its n-th read, and all later ones if it is persistent.
type failingReader struct {
	repository.Reader
	n                  int
	persistent, failed bool
}

func (r *failingReader) fails() bool {
	r.n--
	fails := r.n == 0 || r.failed && r.persistent
	r.failed = r.failed || fails
	return fails
}

func (r *failingReader) Get(key []byte) ([]byte, bool, error) {
	if r.fails() {
		return nil, false, storage.ErrUnavailable
	}
	return r.Reader.Get(key)
}

func (r *failingReader) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	if r.fails() {
		return storage.ErrUnavailable
	}
	return r.Reader.Scan(lower, upper, visit)
}

// failingCore returns a core of partition 0 with empty caches, whose n-th read fails.
func failingCore(db *storage.State, n int) (*repository.View, *failingReader) {
	r := &failingReader{Reader: applied.Reader(db)}
	m := testkit.Must(repository.New(0, r, repository.Options{}))
	r.n = n
	return &m.View, r
}
