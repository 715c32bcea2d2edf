package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// acrossWorker is a running WorkAcross call with a batch size of 3 and a wait time of 30 s.
type acrossWorker struct {
	*scriptedWorker
	batches recorder[string]
}

func (s *scriptedClient) across(h AcrossHandler, opts ...WorkOption) *acrossWorker {
	ctx, stop := context.WithCancel(s.t.Context())
	w := &acrossWorker{scriptedWorker: &scriptedWorker{s: s, stop: stop}}
	w.result = background(func() []any {
		return testkit.Values(s.WorkAcross(ctx, "g", 3, 30*time.Second, func(ctx context.Context, batch []*Delivery) ([]error, error) {
			var keys []string
			for _, d := range batch {
				keys = append(keys, d.Key())
			}
			slices.Sort(keys)
			w.batches.add(strings.Join(keys, " "))
			return h(ctx, batch)
		}, opts...))
	})
	w.scriptedRPC = s.next("a:1", 0)
	return w
}

// settled checks the settlements that the worker has sent since the last check. It compares them in the order of their repositories.
func (w *acrossWorker) settled(want ...string) {
	w.t.Helper()
	elapse(maxCoalesceDelay)
	var got []string
	for _, s := range w.received().(*waystationv1.WorkRequest).GetSettlements() {
		got = append(got, fmt.Sprint(s.GetRepoId(), " ", s.GetOutcome()))
	}
	slices.Sort(got)
	testkit.Equal(w.t, "settlements", got, want)
}

func allDone(context.Context, []*Delivery) ([]error, error) { return nil, nil }

func TestBatchAcrossStartsWhenFullOrDueAndKeepsOrder(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.across(func(_ context.Context, batch []*Delivery) (each []error, _ error) {
			for _, d := range batch {
				each = append(each, map[string]error{"b": errors.New("e"), "c": Dead(nil)}[d.RepoID])
			}
			return each, nil
		})
		testkit.Equal(t, "concurrency", w.received().(*waystationv1.WorkRequest).GetOpen().GetConcurrency(), 3)
		w.send(grantOf("a", 1), grantOf("a", 2), grantOf("b", 1))
		w.batches.expect(t, "with two repositories")
		w.send(grantOf("c", 1))
		w.batches.expect(t, "full", "a#1 b#1 c#1")
		w.settled("a DONE", "b RETRY", "c DEAD")
		w.send(answerOf("a", 1), answerOf("b", 1), answerOf("c", 1))
		elapse(29 * time.Second)
		w.says(renewalOf("a"))
		w.batches.expect(t, "before it is due")
		elapse(time.Second)
		w.batches.expect(t, "due", "a#2")
	})
}

func TestBatchAcrossFailsAsAWhole(t *testing.T) {
	withScript(t, "a:1", func(_ *testing.T, s *scriptedClient) {
		w := s.across(func(context.Context, []*Delivery) ([]error, error) { return nil, errors.New("e") })
		w.send(grantOf("a", 1), grantOf("b", 1), grantOf("c", 1))
		w.settled("a RETRY", "b RETRY", "c RETRY")
	})
}

func TestPacketWithoutAnOutcomeFailsAloneInABatchAcross(t *testing.T) {
	withScript(t, "a:1", func(_ *testing.T, s *scriptedClient) {
		w := s.across(func(_ context.Context, batch []*Delivery) ([]error, error) {
			return make([]error, len(slices.DeleteFunc(batch, func(d *Delivery) bool { return d.RepoID == "b" }))), nil
		})
		w.send(grantOf("a", 1), grantOf("b", 1), grantOf("c", 1))
		w.settled("a DONE", "b RETRY", "c DONE")
	})
}

func TestPanicInABatchAcrossFailsOnlyItsPacket(t *testing.T) {
	withScript(t, "a:1", func(_ *testing.T, s *scriptedClient) {
		w := s.across(func(_ context.Context, batch []*Delivery) ([]error, error) {
			if slices.ContainsFunc(batch, func(d *Delivery) bool { return d.RepoID == "b" }) {
				panic("poison")
			}
			return nil, nil
		})
		w.send(grantOf("a", 1), grantOf("b", 1), grantOf("c", 1))
		w.settled("a DONE", "b RETRY", "c DONE")
	})
}

func TestHalfOfABatchAcrossSkipsALostLease(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		revoked := make(chan struct{})
		w := s.across(func(_ context.Context, batch []*Delivery) ([]error, error) {
			if len(batch) == 3 {
				<-revoked
				panic("poison")
			}
			return nil, nil
		})
		w.send(grantOf("a", 1), grantOf("b", 1), grantOf("c", 1))
		w.batches.expect(t, "whole", "a#1 b#1 c#1")
		w.send(`renewals{repo_id:"b" lease_token:7 error{code:"STALE_LEASE" field:"revoked"}}`)
		close(revoked)
		w.settled("a DONE", "c DONE")
		testkit.Equal(t, "halves", slices.Sorted(slices.Values(strings.Fields(strings.Join(w.batches.take(), " ")))), []string{"a#1", "c#1"})
	})
}

func TestDrainReturnsABatchAcrossThatHasNotStarted(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.across(allDone)
		w.send(grantOf("a", 1), grantOf("b", 1))
		w.stop()
		w.settled("a RELEASE", "b RELEASE")
		w.send(answerOf("a", 1), answerOf("b", 1))
		elapse(2 * time.Second)
		w.batches.expect(t, "batches")
		w.result.expect(t, "result", nil)
	})
}

func TestHungBatchAcrossFreesItsPlaceAtTheTimeout(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		w := s.across(func(context.Context, []*Delivery) ([]error, error) {
			<-s.ctx.Done()
			return nil, nil
		}, WithPacketTimeout(40*time.Second))
		w.send(grantOf("a", 1), grantOf("b", 1), grantOf("c", 1))
		elapse(45 * time.Second)
		w.settled("a RETRY", "b RETRY", "c RETRY")
		w.send(grantOf("d", 1), grantOf("e", 1), grantOf("f", 1))
		w.batches.expect(t, "batches", "a#1 b#1 c#1", "d#1 e#1 f#1")
	})
}

func TestWorkAcrossChecksItsArguments(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c, ctx := offlineClient(t, "a:1"), t.Context()
		for want, err := range map[string]error{
			"the handler is nil":    c.WorkAcross(ctx, "g", 1, 0, nil),
			"batch size: 0":         c.WorkAcross(ctx, "g", 0, 0, allDone),
			"batch wait: -1ns":      c.WorkAcross(ctx, "g", 1, -1, allDone),
			"concurrency: -1":       c.WorkAcross(ctx, "g", 2, 0, allDone, WithConcurrency(-1)),
			"than the batch's wait": c.WorkAcross(ctx, "g", 2, time.Second, allDone, WithPacketTimeout(time.Second)),
		} {
			mentions(t, fmt.Sprint(err), want)
		}
	})
}
