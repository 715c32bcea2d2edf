package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// These tests check that the simulated provider detects each kind of violation, because the trial's result depends on it.

func ask(p *provider, base, head, promptTokens int) int {
	body := fmt.Sprintf(`{"max_tokens":200,"messages":[{"content":"Review the change to r, branch b, from %d to %d%s"}]}`, base, head, strings.Repeat("    ", promptTokens))
	w := httptest.NewRecorder()
	p.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/chat/completions", strings.NewReader(body)))
	return w.Code
}

func TestProviderEnforcesBothLimitsInASlidingWindow(t *testing.T) {
	for promptTokens, allowed := range map[int]int{0: requestLimit, 9000: 4} {
		testkit.Bubble(t, func(t *testing.T) {
			p := newProvider(standIn{}, time.Minute)
			for range allowed {
				testkit.Equal(t, "within the limit", ask(p, 0, 1, promptTokens), http.StatusOK)
			}
			time.Sleep(time.Minute - 1)
			testkit.Equal(t, "beyond the limit", ask(p, 0, 1, promptTokens), http.StatusTooManyRequests)
			time.Sleep(time.Nanosecond)
			testkit.Equal(t, "a minute later", ask(p, 0, 1, promptTokens), http.StatusOK)
			testkit.Equal(t, "refused", p.observed().refused, 1)
		})
	}
}

func TestProviderNoticesOverlapsAndGaps(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		p := newProvider(standIn{answerTime: time.Second}, time.Minute)
		go ask(p, 0, 2, 0)
		synctest.Wait()
		ask(p, 3, 4, 0)
		time.Sleep(time.Minute)
		seen := p.observed()
		testkit.Prints(t, "overlaps, and the last commit before the gap", "1 2", seen.overlaps, seen.reviewedUpTo(&branch{name: "b"}))
	})
}

func TestUseIsTheMeanOfAllSlidingPeriods(t *testing.T) {
	var seen observation
	start := time.Unix(0, 0)
	for i := range 90 {
		seen.requests = append(seen.requests, request{at: start.Add(time.Duration(i) * 2 * time.Second), tokens: 1000})
	}
	testkit.Prints(t, "use", "60 75 true", testkit.Values(seen.use(time.Minute, start.Add(3*time.Minute)))...)
}

func TestPeakFindsTheFullestSlidingWindow(t *testing.T) {
	var seen observation
	for second, tokens := range map[int64]int{0: 900, 60: 100, 100: 100, 119: 100, 200: 500} {
		seen.requests = append(seen.requests, request{at: time.Unix(second, 0), tokens: tokens})
	}
	testkit.Prints(t, "requests and tokens", "3 900", testkit.Values(seen.peak(time.Minute))...)
}
