package forecast

import (
	"math"
	"slices"
)

// Score holds error ratios: the forecast's mean absolute error divided by the error of a baseline. Unless stated
// otherwise, the baseline repeats the value of the last complete minute.
type Score struct {
	// EachMinute is the ratio over all ten forecast minutes.
	EachMinute float64
	// LastMinute is the ratio for the tenth minute only.
	LastMinute float64
	// Mean is the ratio for the mean of the ten minutes.
	Mean float64
	// AgainstMean is the ratio over all ten forecast minutes, against a baseline that repeats the mean of the last ten minutes.
	AgainstMean float64
}

// Evaluate feeds a series to a new model, and scores the forecasts starting at series[first]. That index must be at
// least Horizon. NaN marks a gap, and forecasts near a gap are not scored. A ratio is NaN if both errors are 0.
func Evaluate(series []float64, first int) Score {
	var m Model
	var ours, rule Score
	for i, value := range series {
		m.Observe(Minute(i), value)
		if i < first || i+Horizon >= len(series) || slices.ContainsFunc(series[i-Horizon+1:i+Horizon+1], math.IsNaN) {
			continue
		}
		line, _ := m.Forecast()
		actual, recent := series[i+1:i+1+Horizon], mean(series, i, Horizon)
		for j, x := range actual {
			ours.EachMinute += math.Abs(line[j] - x)
			rule.EachMinute += math.Abs(value - x)
			rule.AgainstMean += math.Abs(recent - x)
		}
		ours.LastMinute += math.Abs(line[Horizon-1] - actual[Horizon-1])
		rule.LastMinute += math.Abs(value - actual[Horizon-1])
		actualMean := mean(actual, Horizon-1, Horizon)
		ours.Mean += math.Abs(mean(line[:], Horizon-1, Horizon) - actualMean)
		rule.Mean += math.Abs(value - actualMean)
	}
	return Score{ours.EachMinute / rule.EachMinute, ours.LastMinute / rule.LastMinute, ours.Mean / rule.Mean, ours.EachMinute / rule.AgainstMean}
}
