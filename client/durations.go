package client

import (
	"log/slog"
	"time"
)

const unitHint = "a duration without a unit counts nanoseconds: write 30*time.Second, not 30"

// lacksUnit reports whether d is so short that its unit was probably forgotten.
func lacksUnit(d time.Duration) bool { return d > 0 && d < time.Millisecond }

// warnOfUnit only warns, because for these settings a tiny duration is valid and means "at once".
func warnOfUnit(logger *slog.Logger, setting string, d time.Duration) {
	if lacksUnit(d) {
		logger.Warn("duration is below a millisecond", "setting", setting, "value", d, "hint", unitHint)
	}
}

func (c *config) warnOfUnits() {
	warnOfUnit(c.logger, "RetryPolicy.Max", c.retry.Max)
	warnOfUnit(c.logger, "RetryPolicy.GiveUpAfter", c.retry.GiveUpAfter)
}

func (c *workConfig) warnOfUnits(logger *slog.Logger) {
	warnOfUnit(logger, "WithDrainTimeout", c.drainTimeout)
	warnOfUnit(logger, "WithExitWhenEmpty", c.exitAfterIdle)
	if c.breaker != nil {
		warnOfUnit(logger, "CircuitBreaker.Rest", c.breaker.Rest)
	}
}
