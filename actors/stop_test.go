package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/storage"
)

func TestStopWaitsForGoroutines(t *testing.T) {
	type stopper interface{ Stop(context.Context) error }
	for name, start := range map[string]func(*desk, func()) stopper{
		"delivery": func(d *desk, f func()) stopper { d.service.spawn(f); return d.service },
		"loop":     func(d *desk, f func()) stopper { d.relay.loops.Go(f); return d.relay },
		"actor":    func(d *desk, f func()) stopper { d.relay.dispatcher.Schedule(f); return d.relay },
	} {
		synctest.Test(t, func(t *testing.T) {
			var ended atomic.Bool
			s := start(newDesk(t, nil), func() { time.Sleep(time.Second); ended.Store(true) })
			equal(t, name, s.Stop(t.Context()), nil)
			equal(t, name+" has ended", ended.Load(), true)
			time.Sleep(time.Second)
		})
	}
}

func TestDeliveryStopRunsOutOfTime(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		began, s := time.Now(), d.service
		s.spawn(func() { time.Sleep(3 * time.Second) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		equal(t, "out of time", errors.Is(s.Stop(ctx), context.DeadlineExceeded), true)
		equal(t, "starts a goroutine", s.spawn(func() {}), false)
		equal(t, "request", refusalIn(errOf(s.Renew(t.Context(), "g", nil))), refusedStopping)
		equal(t, "second call", s.Stop(t.Context()), nil)
		equal(t, "waited", time.Since(began), 3*time.Second)
	})
}

func TestStopCancelsRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, nil)
		restart := func() { t.Error("restarted after Stop") }
		h.relay.supervisor.after(time.Second, restart)
		h.close()
		h.relay.supervisor.after(time.Second, restart)
		time.Sleep(time.Minute)
	})
}

func TestLoadingLeasesEndsWithTheTermAndTheService(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		p := d.tap("r")
		p.failViews(storage.ErrUnavailable)
		d.proposer.lead(p.Group())
		pass(time.Second)
		d.proposer.resign(p.Group())
		pass(0)
		logged := len(d.log.String())
		pass(time.Minute)
		equal(t, "tries after the term", d.log.String()[logged:], "")
		d.proposer.lead(p.Group())
		pass(time.Second)
		d.stop()
	})
}
