package query

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

func newHandler(cfg Config, reg prometheus.Registerer) (*Handler, error) {
	return New(cfg, []Partition{}, nil, nil, slog.New(slog.DiscardHandler), reg)
}

func TestConstructorsReportFaults(t *testing.T) {
	for n := 1; ; n++ {
		reg := &actorstest.FailingRegistry{Registry: prometheus.NewRegistry(), N: n}
		_, err := newHandler(DefaultConfig(), reg)
		if reg.N > 0 {
			break
		}
		actorstest.Equal(t, fmt.Sprint("fails with collector ", n), errors.Is(err, errors.ErrUnsupported), true)
	}
	actorstest.Equal(t, "refuses its settings", actorstest.ErrOf(newHandler(Config{ResultCacheBytes: 1 << 20}, prometheus.NewRegistry())) != nil, true)
}

func TestSettingsRefuseZero(t *testing.T) {
	cfg := DefaultConfig()
	actorstest.CheckSettings(t, &cfg, nil)
}

func TestDamagedResultIsRefused(t *testing.T) {
	h := actorstest.Must(newHandler(DefaultConfig(), prometheus.NewRegistry()))
	actorstest.Equal(t, "a damaged result", actorstest.CodeOf(actorstest.ErrOf(h.decodeResult(&repository.Result{Compressed: true, Data: []byte("result")}))), refuse.CodeInternal)
}

func TestUndecidedDeadLetterCommandsAreRefused(t *testing.T) {
	res := &repository.Results{Dead: []repository.DeadOutcome{{Tag: 1, Code: repository.UnknownGroup}}}
	actorstest.Equal(t, "errors", []error{actorstest.ErrOf(findCommandOutcome(res, 1)), actorstest.ErrOf(findCommandOutcome(res, 2))}, []error{refuse.Loading, refuse.NotLeader})
}
