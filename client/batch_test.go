package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// sequences returns the sequences of a batch.
func sequences(batch []*Delivery) (s []uint64) {
	for _, d := range batch {
		s = append(s, d.Sequence)
	}
	return s
}

func TestWorkBatch(t *testing.T) {
	r := relay(t, nil)
	repos := []string{"a", "b", "c"}
	fill(r, 50, repos...)
	c := dial(t, r)
	var s deliveryLog
	var calls atomic.Int32
	err := c.WorkBatch(within(t), "ci", func(_ context.Context, batch []*Delivery) (int, error) {
		calls.Add(1)
		if len(batch) > 10 {
			t.Errorf("%d packets at once, want at most 10", len(batch))
		}
		for _, d := range batch {
			if d.RepoID != batch[0].RepoID {
				t.Errorf("%s in a batch of %s", d.RepoID, batch[0].RepoID)
			}
			s.add(d)
			d.SetResult(fmt.Append(nil, d.Sequence))
		}
		clear(batch) // the handler may change the slice
		return len(batch), nil
	}, WithMaxBatch(10), WithCredit(30), WithMaxPackets(150))
	if err != nil {
		t.Fatal(err)
	}
	for _, repo := range repos {
		if got := s.of(repo); !slices.Equal(got, upTo(50)) {
			t.Errorf("%s: handled %v", repo, got)
		}
	}
	for _, st := range r.Settled() {
		if st.GetOutcome() != waystationv1.Outcome_DONE || string(st.GetResult()) != fmt.Sprint(st.GetSequence()) {
			t.Fatalf("settled %v", st)
		}
	}
	if n := calls.Load(); n > 75 {
		t.Errorf("%d calls for 150 packets", n)
	}
}

// After a call, a prefix of the batch is done and at most one packet fails. The rest is delivered
// again without being charged an attempt.
func TestWorkBatchAnswers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r, ctx := bubbleRelay(t)
		attempts := charged(r)
		fill(r, 8, "a")
		c := dial(t, r)
		answers := []struct {
			want []uint64
			done int
			err  error
		}{
			{upTo(8), 3, errors.New("busy")},
			{[]uint64{4}, 1, nil}, // after a failure the node delivers one packet alone
			{[]uint64{5, 6, 7, 8}, 1, nil},
			{[]uint64{6, 7, 8}, 0, Dead(errors.New("no such branch"))},
			{[]uint64{7, 8}, 2, errors.New("could not commit")}, // an error that names no packet finishes none
			{[]uint64{7}, 0, nil},                               // no progress counts as a failure
			{[]uint64{7}, 1, nil},
			{[]uint64{8}, 1, nil},
		}
		call := 0
		err := c.WorkBatch(ctx, "ci", func(_ context.Context, batch []*Delivery) (int, error) {
			a := answers[call]
			call++
			if got := sequences(batch); !slices.Equal(got, a.want) {
				t.Errorf("call %d: got %v, want %v", call, got, a.want)
			}
			return a.done, a.err
		}, WithMaxPackets(11))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, st := range r.Settled() {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%d %v %s", st.GetSequence(), st.GetOutcome(), st.GetError())))
		}
		want := []string{
			"1 DONE", "2 DONE", "3 DONE", "4 RETRY busy", "4 DONE", "5 DONE", "6 DEAD no such branch",
			"7 RETRY could not commit", "7 RETRY " + errNothingDone.Error(), "7 DONE", "8 DONE",
		}
		if !slices.Equal(got, want) {
			t.Errorf("settled:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		for key, n := range attempts {
			if want := map[string]uint32{"a4": 2, "a7": 3}[key]; n != max(want, 1) {
				t.Errorf("%s: %d attempts", key, n)
			}
		}
	})
}

// A batch that hangs is abandoned as a whole, and its first packet is charged.
func TestWorkBatchTimeout(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r, ctx := bubbleRelay(t)
		fill(r, 3, "a")
		c := dial(t, r)
		release := make(chan struct{})
		var calls atomic.Int32
		begin := time.Now()
		err := c.WorkBatch(ctx, "ci", func(_ context.Context, batch []*Delivery) (int, error) {
			if calls.Add(1) == 1 {
				<-release
			}
			return len(batch), nil
		}, WithPacketTimeout(time.Minute), WithMaxPackets(4))
		if err != nil || time.Since(begin) > 67*time.Second {
			t.Errorf("ended with %v after %v, want a tenth more than a minute", err, time.Since(begin))
		}
		close(release)
		st := r.Settled()
		if len(st) != 4 || st[0].GetSequence() != 1 || st[0].GetOutcome() != waystationv1.Outcome_RETRY || !strings.Contains(st[0].GetError(), "timed out") {
			t.Errorf("settled %v", st)
		}
	})
}

// The fallback gets the packet that failed, and the handler gets the rest.
func TestWorkBatchFallback(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r, ctx := bubbleRelay(t)
		fill(r, 4, "a")
		c := dial(t, r)
		var calls [][]uint64
		err := c.WorkBatch(ctx, "ci", func(_ context.Context, batch []*Delivery) (int, error) {
			calls = append(calls, sequences(batch))
			if batch[0].Sequence == 1 {
				return 1, errors.New("too large")
			}
			return len(batch), nil
		}, WithMaxPackets(4), WithFallback(func(_ context.Context, d *Delivery) error {
			calls = append(calls, []uint64{100 + d.Sequence})
			return nil
		}))
		if want := "[[1 2 3 4] [102] [3 4]]"; err != nil || fmt.Sprint(calls) != want {
			t.Errorf("calls %v, %v, want %s", calls, err, want)
		}
		if n := len(r.Settled()); n != 4 {
			t.Errorf("%d settled", n)
		}
	})
}

func TestCheckBatchAnswer(t *testing.T) {
	for _, x := range []struct{ done, want int }{{-1, 0}, {4, 0}, {0, 0}, {3, 3}, {2, 2}} {
		done, err := checkBatchResult(3, x.done, nil)
		if done != x.want || (err == nil) != (x.want > 0) {
			t.Errorf("%d of 3 done: %d, %v", x.done, done, err)
		}
	}
}

func TestAllOrNothingHalvesOnlyARejectedBatch(t *testing.T) {
	rejected := Dead(io.EOF)
	for name, x := range map[string]struct {
		err      error
		canceled bool
		sizes    []int
		want     error
	}{
		"failed":     {io.EOF, false, []int{5}, io.EOF},
		"rejected":   {rejected, false, []int{5, 2, 1}, rejected},
		"lease lost": {rejected, true, []int{5}, ErrLeaseLost},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		if x.canceled {
			cancel(ErrLeaseLost)
		}
		var sizes []int
		batch := []*Delivery{{}, {}, {}, {}, {}}
		done, err := AllOrNothing(func(_ context.Context, part []*Delivery) error {
			sizes = append(sizes, len(part))
			for _, d := range part {
				d.SetResult([]byte("rolled back"))
			}
			clear(part) // the handler may change the slice
			return x.err
		})(ctx, batch)
		cancel(nil)
		testkit.Equal(t, name, testkit.Values(done, err, sizes, batch), testkit.Values(0, x.want, x.sizes, []*Delivery{{}, {}, {}, {}, {}}))
	}
}

func TestWorkBatchDoesNotWriteToTheCallersOptions(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		opts := make([]WorkOption, 1)
		testkit.Equal(t, "refused", offlineClient(t, "a:1").WorkBatch(t.Context(), "", nil, opts[:0]...) != nil, true)
		testkit.Equal(t, "spare capacity is untouched", opts[0] == nil, true)
	})
}

func TestAllOrNothingKeepsTheResultsOfASuccess(t *testing.T) {
	batch := []*Delivery{{}, {}}
	done, err := AllOrNothing(func(_ context.Context, batch []*Delivery) error {
		batch[1].SetResult([]byte("x"))
		return nil
	})(t.Context(), batch)
	testkit.Equal(t, "returned", testkit.Values(done, err, string(batch[1].Result())), testkit.Values(2, nil, "x"))
}
