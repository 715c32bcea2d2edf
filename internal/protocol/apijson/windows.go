package apijson

import (
	"cmp"
	"errors"
	"math/big"
	"strings"
	"time"
)

// Window is a number with a period, such as 50/m. A limit with several windows is written as 50/m,1000/d.
type Window struct {
	N      uint32
	Period time.Duration // 0 if the text has none
}

// cutWindow splits a list at the comma that ends its first window. A comma before the period is a thousands separator.
func cutWindow(text string) (first, rest string, found bool) {
	periodAt := strings.IndexAny(text, "/pP")
	if at := strings.IndexByte(text[max(periodAt, 0):], ','); periodAt >= 0 && at >= 0 {
		return text[:periodAt+at], strings.TrimSpace(text[periodAt+at+1:]), true
	}
	return text, "", false
}

// parseWindow parses one rate. A fraction is rounded up, and the period is extended to match: 0.5/s becomes 1/2s.
func parseWindow(text string) (Window, error) {
	exact, period, err := parseRate(text)
	if err != nil {
		return Window{}, err
	}
	n := roundUp(exact)
	if n.BitLen() > 32 {
		return Window{}, errors.New("want a smaller number, if need be for a shorter period")
	}
	if !exact.IsInt() {
		ms := big.NewRat(int64(cmp.Or(period, time.Second)), int64(time.Millisecond))
		if ms.Quo(ms.Mul(ms, new(big.Rat).SetInt(n)), exact).Cmp(big.NewRat(periodUnits["d"].Milliseconds(), 1)) > 0 {
			return Window{}, errors.New("want a whole number, because this fraction needs a period of more than a day")
		}
		period = time.Duration(roundUp(ms).Int64()) * time.Millisecond
	}
	return Window{uint32(n.Uint64()), period}, nil
}

// ParseWindows parses one or more rates, such as 50/m,1000/d. It does not check the limits. The error describes the expected format.
func ParseWindows(text string) (list []Window, err error) {
	for more := true; more; {
		var first string
		first, text, more = cutWindow(text)
		w, err := parseWindow(first)
		if err != nil {
			return nil, err
		}
		if len(list) > 0 && w.Period != 0 && w.Period < time.Second { // FormatWindows would turn it into a second
			return nil, errors.New("want a period of at least a second")
		}
		list = append(list, w)
	}
	return list, nil
}

// FormatWindows is the inverse of ParseWindows. It returns "" for an empty list.
func FormatWindows(list []Window) string {
	var parts []string
	for _, w := range list {
		parts = append(parts, Rate(uint64(w.N), w.Period))
	}
	return strings.Join(parts, ",")
}
