package apijson

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/days"
)

// This file reads numbers and rates in the forms that API providers use, such as 40,000, 40k, 50/min, 0.5/s, 500 RPM.

var (
	errRate = errors.New("want a number for each second, or one with /s, /m, /h or /d, such as 50/m, 40k/min or 0.5/s")
	// ErrCount means that a text is not a whole number. Callers may replace it with an error that names the valid range.
	ErrCount = errors.New("want a whole number")
	errComma = errors.New("want separators only between groups of three digits, as in 40,000, and a point before a fraction, as in 40.5")
	errPoint = errors.New("want no point before exactly three digits, which could be thousands or a fraction: write 1500 or 1.5")

	ratePattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^([\d.](?:[\d.,_ ]*\d)?) ?([kKM]?) ?(?i:[rt]p([smhd])|(?:packets?|requests?|reqs?|tokens?)? ?(?:/|\bper )(.+))?$`)
	})
	numberPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(\d*|[1-9]\d{0,2}(?:(?:,\d{3})+|(?:_\d{3})+|(?: \d{3})+))(?:\.(\d+))?$`)
	})
	factors     = map[string]int64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6}
	periodWords = map[string]string{"sec": "s", "second": "s", "min": "m", "minute": "m", "hr": "h", "hour": "h", "day": "d"}
)

// maxRateChars limits the length of the input, so that parsing stays cheap.
const maxRateChars = 100

// parseRate parses a number and its period, such as 50/min. The period is 0 if the text has none.
func parseRate(text string) (n *big.Rat, period time.Duration, err error) {
	if len(text) > maxRateChars {
		return nil, 0, errRate
	}
	parts := ratePattern().FindStringSubmatch(strings.Join(strings.Fields(text), " "))
	if parts == nil {
		return nil, 0, errRate
	}
	if unit := strings.ToLower(parts[3]) + parts[4]; unit != "" {
		if period = parsePeriod(strings.TrimSpace(unit)); period <= 0 {
			return nil, 0, errRate
		}
	}
	digits := numberPattern().FindStringSubmatch(parts[1])
	switch {
	case digits == nil:
		return nil, 0, errComma
	case len(digits[2]) == 3 && len(digits[1]) <= 3 && strings.Trim(digits[1], "0") != "":
		return nil, 0, errPoint
	}
	n, _ = new(big.Rat).SetString(strings.NewReplacer(",", "", "_", "", " ", "").Replace(parts[1])) // the regexp has validated the number
	return n.Mul(n, big.NewRat(factors[parts[2]], 1)), period, nil
}

// parsePeriod parses the period of a rate. It returns 0 if the text is invalid.
func parsePeriod(text string) time.Duration {
	word := strings.TrimLeft(text, "0123456789 ")
	if unit, ok := periodWords[strings.TrimSuffix(strings.ToLower(word), "s")]; ok {
		text = strings.TrimSpace(strings.TrimSuffix(text, word)) + unit
	}
	if d, ok := periodUnits[text]; ok {
		return d
	}
	if d, err := days.Parse(text); err == nil {
		return d
	}
	return 0
}

// ParseCount reads a whole number such as 40000, 40,000 or 40k. The error describes the expected format.
func ParseCount(text string) (uint64, error) {
	n, period, err := parseRate(text)
	if err != nil || period != 0 || !n.IsInt() || !n.Num().IsUint64() {
		return 0, ErrCount
	}
	return n.Num().Uint64(), nil
}

// ParsePerSecond parses one rate, such as 50/min, and converts it to a rate per second.
func ParsePerSecond(text string) (float64, error) {
	n, period, err := parseRate(text)
	if err != nil {
		return 0, err
	}
	if period != 0 {
		n.Mul(n, big.NewRat(int64(time.Second), int64(period)))
	}
	rate, _ := n.Float64()
	return rate, nil
}

// ParseWholePerSecond converts a rate such as 600/min to a whole number per second, for limits that cannot store a fraction.
func ParseWholePerSecond(text string) (uint64, error) {
	if n, err := ParseCount(text); err == nil {
		return n, nil
	}
	switch rate, err := ParsePerSecond(text); {
	case errors.Is(err, errRate) || rate >= 1<<53:
		return 0, ErrCount
	case rate != float64(uint64(rate)):
		return 0, fmt.Errorf("want a whole number for each second, such as %d, but this is %.6g a second", max(uint64(rate), 1), rate)
	default:
		return uint64(rate), err
	}
}

// roundUp rounds a non-negative number up to a whole number.
func roundUp(n *big.Rat) *big.Int {
	sum := new(big.Int).Add(n.Num(), n.Denom())
	return sum.Quo(sum.Sub(sum, big.NewInt(1)), n.Denom())
}
