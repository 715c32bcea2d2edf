package actors

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/bubble"
	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/storage"
)

func TestFollowerRefusesWatchesAndBadEntries(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.partition("r")
		h.proposer.Resign(p.group)
		synctest.Wait()
		actorstest.Equal(t, "watch", actorstest.CodeOf(actorstest.ErrOf(p.Watch(1, "r", repository.RankNormal, 1))), refuse.CodeUnavailable)
		actorstest.Equal(t, "a gap in the log is refused", actorstest.ErrOf(p.Apply(storage.Entry{Index: 99, Term: 1})) != nil, true)
	})
}

func TestDamagedRepositoryRefusesPackets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.partition("r")
		h.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "some id"}))
		b := h.state.NewBatchSize(64)
		lower, upper := p.KeyRange()
		actorstest.Equal(t, "scan", h.state.Scan(lower, upper, func(k, _ []byte) bool {
			if k[2] == 0x07 { // the table of ids
				b.Set(k, []byte{0xff})
			}
			return true
		}), nil)
		actorstest.Equal(t, "damage", b.Commit(), nil)
		time.Sleep(2 * time.Minute) // the actor is passivated
		actorstest.Equal(t, "resend", h.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "some id"}))[0].code(), refuse.CodeInternal)
	})
}

func TestConstructorsReportFaults(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	reg := &actorstest.FailingRegistry{Registry: prometheus.NewRegistry(), N: 6}
	actorstest.Equal(t, "relay fails", errors.Is(actorstest.ErrOf(NewRelay(testConfig(), nil, actorstest.NewState(), log, reg)), errors.ErrUnsupported), true)
	actorstest.Equal(t, "metrics left", len(actorstest.Must(reg.Gather())), 0)
	actorstest.Equal(t, "relay refuses its settings", actorstest.ErrOf(NewRelay(Config{}, nil, actorstest.NewState(), log, reg)) != nil, true)
}
