package storagetest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// testStateCrash commits random batches, flushes occasionally, and cuts the power. The recovered state must match one of
// the commits exactly. That commit must not be older than the last flush, or than the last view that Durable returned.
func testStateCrash(t *testing.T, d Disk, r *rand.Rand) {
	history := []map[string]string{{}}
	for range 4 {
		s := openState(t, d)
		durable := len(history) - 1
		for range r.IntN(40) {
			history = append(history, mutateState(t, r, s, history))
			if r.IntN(10) == 0 {
				testkit.NoError(t, s.Flush())
				durable = len(history) - 1
			}
		}
		wantState(t, s, history[len(history)-1])
		view, done := s.Durable()
		durable = max(durable, commitOf(view))
		wantState(t, view, history[commitOf(view)])
		done()
		d.Crash(r.Uint64())
		s = openState(t, d)
		found := commitOf(s)
		if found < durable {
			t.Fatalf("commit %d was durable, found only %d", durable, found)
		}
		wantState(t, s, history[found])
		testkit.NoError(t, s.Close())
		history = history[:found+1]
	}
}

const commitKey = "commit"

func commitOf(r storage.Reader) int { return int(testkit.Must(numberAt(r, []byte(commitKey)))) }

func mutateState(t *testing.T, r *rand.Rand, s *storage.State, history []map[string]string) map[string]string {
	t.Helper()
	next := maps.Clone(history[len(history)-1])
	b := s.NewBatch()
	set := func(k, v string) {
		b.Set([]byte(k), []byte(v))
		next[k] = v
	}
	for range 1 + r.IntN(6) {
		k := fmt.Sprintf("k%02d", r.IntN(40))
		switch r.IntN(5) {
		case 0:
			b.Delete([]byte(k))
			delete(next, k)
		case 1:
			to := fmt.Sprintf("k%02d", r.IntN(40))
			if to < k {
				k, to = to, k
			}
			b.DeleteRange([]byte(k), []byte(to))
			maps.DeleteFunc(next, func(at, _ string) bool { return at >= k && at < to })
		default:
			set(k, string(data(r.Uint64(), r.IntN(20_000))))
		}
	}
	set(commitKey, string(number(uint64(len(history)))))
	testkit.NoError(t, b.Commit())
	return next
}

func wantState(t *testing.T, r storage.Reader, want map[string]string) {
	t.Helper()
	wantScan(t, r, nil, nil, want)
	for k, v := range want {
		wantValue(t, r, k, v)
	}
}

// wantScan checks that a scan of [lower, upper) visits exactly the expected records in that range, in order.
func wantScan(t *testing.T, r storage.Reader, lower, upper []byte, want map[string]string) {
	t.Helper()
	left := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(k string) bool { return k < string(lower) || upper != nil && k >= string(upper) })
	testkit.NoError(t, r.Scan(lower, upper, func(k, v []byte) bool {
		if len(left) == 0 || left[0] != string(k) || want[left[0]] != string(v) {
			t.Fatalf("scan [%q, %q): found %q with %d bytes, want %q", lower, upper, k, len(v), left)
		}
		left = left[1:]
		return true
	}))
	if len(left) > 0 {
		t.Fatalf("scan [%q, %q): missing %q", lower, upper, left)
	}
}
