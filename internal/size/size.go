// Package size parses and formats byte sizes that have a unit, such as 8MiB.
package size

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// The units.
const (
	KiB = 1 << 10
	MiB = 1 << 20
	GiB = 1 << 30
	TiB = 1 << 40
)

// units lists the suffixes in the order in which they must be tried: longer ones first.
var units = []struct {
	suffix string
	factor int64
}{
	{"kib", KiB},
	{"mib", MiB},
	{"gib", GiB},
	{"tib", TiB},
	{"ki", KiB}, // Kubernetes writes sizes with this suffix
	{"mi", MiB},
	{"gi", GiB},
	{"ti", TiB},
	{"kb", 1e3},
	{"mb", 1e6},
	{"gb", 1e9},
	{"tb", 1e12},
	{"k", KiB},
	{"m", MiB},
	{"g", GiB},
	{"t", TiB},
	{"b", 1},
	{"", 1},
}

// Parse reads a whole number with an optional unit: 8MiB, 64KiB, 1GiB, 500MB, 4096.
func Parse(s string) (int64, error) {
	text := strings.ToLower(strings.TrimSpace(s))
	for _, u := range units {
		number, ok := strings.CutSuffix(text, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(number), 10, 64)
		if err != nil || n < 0 || n > math.MaxInt64/u.factor {
			break
		}
		return n * u.factor, nil
	}
	return 0, fmt.Errorf("parse size %q: want a whole number with an optional unit, such as 64KiB, 8MiB or 1GiB", s)
}

// Format formats a size with the largest unit that gives a whole number.
func Format(b int64) string {
	for _, u := range []struct {
		name   string
		factor int64
	}{{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB}} {
		if b >= u.factor && b%u.factor == 0 {
			return strconv.FormatInt(b/u.factor, 10) + u.name
		}
	}
	return strconv.FormatInt(b, 10)
}
