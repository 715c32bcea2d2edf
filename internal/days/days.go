// Package days parses durations that may include days.
package days

import (
	"errors"
	"math"
	"strings"
	"time"
)

// Parse is like time.ParseDuration but also accepts leading days: 7d, 1d12h, -1.5d. A day is 24
// hours.
func Parse(text string) (time.Duration, error) {
	number, rest, found := strings.Cut(text, "d")
	if !found {
		return time.ParseDuration(text)
	}
	count, err := time.ParseDuration(number + "h")
	if err != nil || strings.Trim(number, "+-.0123456789") != "" {
		return 0, errors.New("invalid duration: days come first, as in 1d12h")
	}
	if count > math.MaxInt64/24 || count < math.MinInt64/24 {
		return 0, errors.New("invalid duration: more than 106751 days")
	}
	sum := count * 24
	if rest == "" {
		return sum, nil
	}
	if strings.ContainsAny(rest[:1], "+-") {
		return 0, errors.New("invalid duration: a sign is allowed only at the start")
	}
	more, err := time.ParseDuration(rest)
	if err != nil {
		return 0, err
	}
	if strings.HasPrefix(text, "-") {
		more = -more
	}
	if (sum > 0 && more > math.MaxInt64-sum) || (sum < 0 && more < math.MinInt64-sum) {
		return 0, errors.New("invalid duration: more than 106751 days")
	}
	return sum + more, nil
}
