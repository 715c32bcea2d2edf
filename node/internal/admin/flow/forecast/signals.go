package forecast

import "slices"

const (
	// The constant now is the index of the newest minute in a window.
	now = span - 1
	// blur is the radius, in minutes, of the moving average that smooths the values of earlier days.
	blur = 7
)

// window holds the values around the newest minute, with all gaps filled.
type window struct {
	values [span]float64
	usual  [span + Horizon + blur]float64 // the weighted mean of the same minutes on earlier days
}

func (h *history) window() (w window) {
	weights := h.dayWeights()
	fill(w.values[:], h.Newest-now, h.value)
	fill(w.usual[:], h.Newest-now, func(at Minute) (float64, bool) { return h.usual(at, &weights) })
	return w
}

// fill reads consecutive minutes. It fills a gap with the previous value, so that the gap does not look like a
// change. A gap at the beginning gets the first known value.
func fill(into []float64, first Minute, read func(Minute) (float64, bool)) {
	found := false
	for i := range into {
		value, ok := read(first + Minute(i))
		switch {
		case ok && !found:
			found = true
			for j := range into[:i+1] {
				into[j] = value
			}
		case ok:
			into[i] = value
		case found:
			into[i] = into[i-1]
		}
	}
}

// signals are the inputs of a forecast. Each signal is a difference, so all signals are 0 for a constant series.
type signals [signalCount]float64

const signalCount = 8

// signals returns the inputs for predicting the value at the index at+ahead. It uses only data known at the time of w.values[at].
func (w *window) signals(at, ahead int) signals {
	values, usual := w.values[:], w.usual[:]
	newest, usualLevel := values[at], mean(usual, at, 10)
	// Scale the pattern of earlier days to today's level: a day with half the usual load probably has half the usual peak.
	scale := min((mean(values, at, hour)+minValue)/(mean(usual, at, hour)+minValue), 2)
	return signals{
		mean(values, at, 3) - newest,
		mean(values, at, 10) - newest,
		mean(values, at, 30) - newest,
		values[at+ahead-hour] - mean(values, at-hour, 10),
		scale * (usual[at+ahead] - usualLevel),
		scale * (mean(usual, at+ahead+blur, 2*blur+1) - usualLevel),
		scale * (usual[at] - usualLevel),
		scale * (mean(usual, at, 30) - usualLevel),
	}
}

// ceiling returns the upper limit of a forecast. It takes the highest recent value, the value an hour before the predicted minute, and the
// usual value at that time of day. The limit is twice the largest of these three, so it is 0 in an idle period.
func (w *window) ceiling(ahead int) float64 {
	return 2 * max(slices.Max(w.values[now-Horizon:]), w.values[now+ahead-hour], w.usual[now+ahead])
}

// mean returns the mean of n consecutive values, up to and including values[last].
func mean(values []float64, last, n int) float64 {
	sum := 0.0
	for _, x := range values[last-n+1 : last+1] {
		sum += x
	}
	return sum / float64(n)
}
