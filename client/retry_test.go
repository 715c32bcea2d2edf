package client

import (
	"fmt"
	"testing"
	"time"
)

func TestLongWaitsDoNotOverflow(t *testing.T) {
	p := RetryPolicy{Min: time.Minute, Max: time.Hour}
	for failures := 7; failures < 100; failures++ {
		equal(t, fmt.Sprint("wait ", failures), p.delay(failures, 0), time.Hour)
	}
}

func TestRetryPolicyFillsInDefaults(t *testing.T) {
	const ms = time.Millisecond
	for given, want := range map[RetryPolicy]RetryPolicy{
		{GiveUpAfter: time.Minute}: {10 * ms, 2000 * ms, 0.3, time.Minute},
		{Min: time.Minute}:         {time.Minute, time.Minute, 0.3, 0},
		{Max: ms, Jitter: 1}:       {ms, ms, 1, 0},
		{Min: ms, Max: ms}:         {ms, ms, 0, 0},
	} {
		withScript(t, "a:1", func(t *testing.T, s *scriptedClient) { equal(t, "policy", s.cfg.retry, want) }, WithRetry(given))
	}
}
