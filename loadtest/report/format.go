package report

import (
	"math"
	"slices"
	"strconv"
)

// Count formats a rounded number with thousands separators: 98,412.
func Count(v float64) string {
	digits := strconv.FormatFloat(math.Abs(math.Round(v)), 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	if math.Round(v) < 0 {
		return "-" + digits
	}
	return digits
}

// Millis formats milliseconds with about two significant digits or more: 0.83, 4.1, 312.
func Millis(ms float64) string {
	switch {
	case ms < 1:
		return strconv.FormatFloat(ms, 'f', 2, 64)
	case ms < 10:
		return strconv.FormatFloat(ms, 'f', 1, 64)
	}
	return Count(ms)
}

// Median returns the median, or 0 if x is empty. It does not change x.
func Median(x []float64) float64 {
	if len(x) == 0 {
		return 0
	}
	x = slices.Sorted(slices.Values(x))
	return (x[(len(x)-1)/2] + x[len(x)/2]) / 2
}

// MedianOf applies a function to each result, and returns the median of the values.
func MedianOf[T any](results []T, figure func(T) float64) float64 {
	all := make([]float64, len(results))
	for i, r := range results {
		all[i] = figure(r)
	}
	return Median(all)
}
