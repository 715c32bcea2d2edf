package idfill

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// Made-up ids are found like real ones, each in its partition, and are loaded at the start.
func TestFillIDs(t *testing.T) {
	state := storage.NewState(memstore.New(), slog.New(slog.DiscardHandler))
	now := time.Now()
	const partitions, ids = 2, 2001
	for _, want := range []int{ids, 0} { // the second time there are some
		if n, err := Fill(state, partitions, 10, ids, now.UnixMilli()); n != want || err != nil {
			t.Fatalf("%d ids written, %v; want %d", n, err, want)
		}
	}
	cfg := actors.DefaultConfig()
	cfg.Partitions = partitions
	relay := actorstest.Must(actors.NewRelay(cfg, nil, state, slog.New(slog.DiscardHandler), prometheus.NewRegistry()))
	defer func() { actorstest.Equal(t, "stop", relay.Stop(t.Context()), nil) }()
	for _, p := range relay.Partitions() {
		actorstest.Await(t, "loading of the ids", func() (done bool) {
			_ = p.View(func(m *repository.Machine) error { done = m.NextFilterLoader() == nil; return nil })
			return done
		})
		f := partitionFiller{id: p.ID(), repos: 10/partitions + 1}
		for i := range 200 { // of the first bucket, one of five
			repo, id := f.next(i, 200)
			err := p.View(func(m *repository.Machine) error {
				if _, _, found, err := m.FindID([]byte(repo), id, 0); err != nil || !found {
					return fmt.Errorf("%s: found %v, %w", id, found, err)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}
