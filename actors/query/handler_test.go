package query

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func newHandler(cfg Config, reg prometheus.Registerer) (*Handler, error) {
	return New(cfg, actorstest.Partitions[Partition]{}, nil, slog.New(slog.DiscardHandler), reg)
}

func TestConstructorsReportFaults(t *testing.T) {
	for n := 1; ; n++ {
		reg := &actorstest.FailingRegistry{Registry: prometheus.NewRegistry(), N: n}
		_, err := newHandler(DefaultConfig(), reg)
		if reg.N > 0 {
			break
		}
		testkit.Equal(t, fmt.Sprint("fails with collector ", n), errors.Is(err, errors.ErrUnsupported), true)
	}
	testkit.Equal(t, "refuses its settings", testkit.ErrorOf(newHandler(Config{ResultCacheBytes: 1 << 20}, prometheus.NewRegistry())) != nil, true)
}

func TestSettingsRefuseZero(t *testing.T) {
	cfg := DefaultConfig()
	actorstest.CheckSettings(t, &cfg, nil)
}

func TestDamagedResultIsRefused(t *testing.T) {
	h := testkit.Must(newHandler(DefaultConfig(), prometheus.NewRegistry()))
	testkit.Equal(t, "a damaged result", actorstest.CodeOf(testkit.ErrorOf(h.decodeResult(&repository.Result{Compressed: true, Data: []byte("result")}))), refuse.CodeInternal)
}

func TestUndecidedDeadLetterCommandsAreRefused(t *testing.T) {
	res := &repository.Results{Dead: []repository.DeadOutcome{{Tag: 1, Code: repository.UnknownGroup}}}
	testkit.Equal(t, "errors", []error{testkit.ErrorOf(findCommandOutcome(res, 1)), testkit.ErrorOf(findCommandOutcome(res, 2))}, []error{refuse.Loading, refuse.NotLeader})
}

// everyRead returns the queries about one repository, for the packets of addEveryState.
func everyRead(ctx context.Context, h *Handler, repo string) map[string]func() error {
	reads := map[string]func() error{
		"repository": func() error { return testkit.ErrorOf(h.Repository(ctx, repo)) },
		"packets": func() error {
			_, _, err := h.ReadPackets(ctx, repo, 0, 0)
			return err
		},
		"dead letters": func() error {
			_, _, err := h.DeadLetters(ctx, DeadLetterQuery{Repo: repo})
			return err
		},
	}
	for seq := range repository.Seq(5) {
		for _, name := range []PacketName{{Seq: seq + 1}, {ID: fmt.Sprint(seq + 1), OrSequence: true}} {
			reads[fmt.Sprintf("lookup of %+v", name)] = func() error { return testkit.ErrorOf(h.Lookup(ctx, repo, name)) }
			reads[fmt.Sprintf("result of %+v", name)] = func() error {
				return testkit.ErrorOf(h.Result(ctx, ResultQuery{Repo: repo, Seq: name.Seq, ID: name.ID, OrSequence: name.OrSequence, AllowEmpty: true}))
			}
		}
	}
	return reads
}

func TestQueriesGoToThePartitionOfTheirRepository(t *testing.T) {
	h, p, _ := newStubHandler(3)
	p.addEveryState()
	_, empty, _ := newStubHandler(1)
	empty.barrier = func(done func(error)) { done(refuse.Unknown) }
	h.partition = actorstest.Partitions[Partition]{empty, p, empty}.Partition
	h.hash = func(repo []byte) repository.PartitionID { return repository.PartitionID(len(repo)) }
	for name, read := range everyRead(t.Context(), h, "r") {
		testkit.Equal(t, name, read(), nil)
	}
	p.views = 0
	for name, read := range everyRead(t.Context(), h, "\xff") {
		testkit.Equal(t, name+" with an invalid name", []any{actorstest.CodeOf(read()), p.views}, []any{"INVALID_ARGUMENT repo_id", 0})
	}
}

func TestOnlyAStoredResultIsReadWithoutABarrier(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	p.barrier = func(done func(error)) { done(refuse.NotLeader) }
	for name, read := range everyRead(t.Context(), h, "r") {
		want := refuse.NotLeader
		if name == fmt.Sprintf("result of %+v", PacketName{Seq: 1}) {
			want = nil
		}
		testkit.Equal(t, name, actorstest.RefusalIn(read()), want)
	}
}

func TestUnreadableStateFailsEveryQuery(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addEveryState()
	testkit.Equal(t, "flush", p.db.Flush(), nil)
	for name, read := range everyRead(t.Context(), h, "r") {
		for n, failed := 1, true; failed; n++ {
			p.store.BeforeRead = nil
			p.store.FailReads.Store(false)
			testkit.Equal(t, "empty the core's caches", p.state.Installed(), nil)
			otterOf(h.results).InvalidateAll()
			// Only the n-th read after a barrier fails. A read before the barrier is repeated after it.
			reads := 0
			failed, p.barrier = false, func(done func(error)) {
				p.store.BeforeRead = func() {
					reads++
					p.store.FailReads.Store(reads == n)
					failed = reads >= n
				}
				done(nil)
			}
			got := actorstest.CodeOf(read())
			if want := map[bool]string{false: "OK", true: refuse.CodeInternal}[failed]; got != want && !repeatsItsFirstCheck(name, got) {
				t.Errorf("%s, whose read %d fails: %s, want %s", name, n, got, want)
			}
		}
	}
}

// repeatsItsFirstCheck reports whether a query may succeed after a failed read: Result resolves a
// name behind one barrier, and then tries to answer without a second one.
func repeatsItsFirstCheck(name, code string) bool {
	return code == "OK" && strings.HasPrefix(name, "result of {Seq:0")
}
