package actors

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestFollowerRefusesWatchesAndBadEntries(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.partition("r")
		h.proposer.Resign(p.group)
		synctest.Wait()
		testkit.Equal(t, "watch", actorstest.CodeOf(testkit.ErrorOf(p.Watch(1, "r", repository.PriorityNormal, 1))), refuse.CodeUnavailable)
		testkit.Equal(t, "a gap in the log is refused", testkit.ErrorOf(p.Apply(storage.Entry{Index: 99, Term: 1})) != nil, true)
	})
}

func TestDamagedRepositoryRefusesPackets(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h := newHarness(t, nil)
		p := h.partition("r")
		h.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "some id"}))
		b := h.state.NewBatchSize(64)
		lower, upper := p.KeyRange()
		testkit.Equal(t, "scan", h.state.Scan(lower, upper, func(k, _ []byte) bool {
			if k[2] == 0x07 { // the table of ids
				b.Set(k, []byte{0xff})
			}
			return true
		}), nil)
		testkit.Equal(t, "damage", b.Commit(), nil)
		time.Sleep(2 * time.Minute) // the actor is passivated
		testkit.Equal(t, "resend", h.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "some id"}))[0].code(), refuse.CodeInternal)
	})
}

func TestConstructorsReportFaults(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	reg := &actorstest.FailingRegistry{Registry: prometheus.NewRegistry(), N: 6}
	testkit.Equal(t, "relay fails", errors.Is(testkit.ErrorOf(NewRelay(testConfig(), nil, actorstest.NewState(), log, reg)), errors.ErrUnsupported), true)
	testkit.Equal(t, "metrics left", len(testkit.Must(reg.Gather())), 0)
	testkit.Equal(t, "relay refuses its settings", testkit.ErrorOf(NewRelay(Config{}, nil, actorstest.NewState(), log, reg)) != nil, true)
}

func TestRelayDoesNotOpenAnUnreadableState(t *testing.T) {
	db, store := actorstest.NewFaultyState()
	store.FailReads.Store(true)
	_, err := NewRelay(testConfig(), nil, db, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	testkit.Equal(t, "fails", errors.Is(err, storage.ErrUnavailable), true)
}

func TestUnreadableStateIsLoggedAndRefusesPackets(t *testing.T) {
	actorstest.Bubble(t, func(t *testing.T) {
		packets := [][]byte{actorstest.Packet(wire.PacketFields{RepoID: "r", PacketID: "id"}), actorstest.PositionedPacket("r", "p", 1, 1, "x")}
		before := newHarness(t, nil)
		before.publish(packets...)
		db, store := actorstest.NewFaultyState()
		h := startHarness(t, db, nil, nil) // a second relay, which gets the same records but has empty caches
		h.proposer.Hold(h.partition("r").Group(), true)
		h.carry(before.state, before.partition("r"), h.partition("r"))
		actorstest.Pass(0)
		store.FailReads.Store(true)
		for _, a := range h.publish(packets...) {
			testkit.Equal(t, "refusal", a.refusal, refuse.StateUnreadable)
		}
		testkit.Equal(t, "log lines", strings.Count(h.log.String(), "applied state could not be read"), 2)
		testkit.Equal(t, "spelling", actorstest.CodeOf(testkit.ErrorOf(h.relay.Spelling("r"))), refuse.CodeInternal)
		store.FailReads.Store(false)
	})
}
