package forecast

import "math"

// These durations are in minutes.
const (
	hour = 60
	day  = 24 * hour
	// span is how many recent minutes the model needs. It learns from a forecast made ten minutes ago, which had 70 minutes of input.
	span = hour + 2*Horizon
	days = 7
	kept = days*day + span
)

// A value is kept in one byte, on a logarithmic scale with steps of 7 %.
const (
	gap      = 0
	zero     = 1
	minValue = 0.01
	maxValue = 250_000
)

var (
	step    = math.Log(maxValue/minValue) / (math.MaxUint8 - zero - 1)
	decoded = func() (values [math.MaxUint8 + 1]float64) {
		for code := zero + 1; code < len(values); code++ {
			values[code] = minValue * math.Exp(float64(code-zero-1)*step)
		}
		return values
	}()
)

func encode(value float64) uint8 {
	if value < minValue {
		return zero
	}
	return zero + 1 + uint8(math.Round(math.Log(value/minValue)/step))
}

// history stores the last week of a series. The arrays are ring buffers, indexed by minute.
type history struct {
	Newest Minute
	Codes  [kept]uint8
	Exact  [span]float32 // the unrounded values of recent minutes; invalid for a minute that Codes marks as a gap
	// DayErrors measures how much the load differs from the load 1 to 7 days earlier, at the same time of day. Each element is a decaying sum
	// of differences. Dividing it by the same element of DayCounts gives the mean difference.
	DayErrors, DayCounts [days]float32
}

// moveTo changes the newest minute to a later or an earlier minute. The skipped minutes become gaps.
func (h *history) moveTo(at Minute) {
	from, to := min(h.Newest, at), max(h.Newest, at)
	for m := max(from, to-kept) + 1; m <= to; m++ {
		h.Codes[m%kept] = gap
	}
	for m := max(at-span+1, 0); m <= min(at, h.Newest-span); m++ { // after a move backwards, restore the values that later minutes have overwritten
		h.Exact[m%span] = float32(decoded[h.Codes[m%kept]])
	}
	h.Newest = at
}

func (h *history) set(value float64) {
	h.Codes[h.Newest%kept], h.Exact[h.Newest%span] = encode(value), float32(value)
}

func (h *history) value(at Minute) (value float64, ok bool) {
	if at < 0 || at > h.Newest || at <= h.Newest-kept {
		return 0, false
	}
	code := h.Codes[at%kept]
	if code != gap && at > h.Newest-span {
		return float64(h.Exact[at%span]), true
	}
	return decoded[code], code != gap
}

// fillGaps copies the minutes that h lacks from another history. Both histories must end at the same minute.
func (h *history) fillGaps(other *history) {
	for at := max(h.Newest-kept+1, 0); at <= h.Newest; at++ {
		if h.Codes[at%kept] != gap {
			continue
		}
		if h.Codes[at%kept] = other.Codes[at%kept]; at > h.Newest-span {
			h.Exact[at%span] = other.Exact[at%span]
		}
	}
}

// dayDecay fades out old differences, so that the similarity of days depends mostly on the last two weeks.
const dayDecay = 1 - 1.0/(2*days*day)

// scoreDays compares the newest value with the value at the same time on each earlier day.
func (h *history) scoreDays(value float64) {
	for i := range days {
		if then, ok := h.value(h.Newest - Minute(i+1)*day); ok {
			h.DayErrors[i] = h.DayErrors[i]*dayDecay + float32(math.Abs(value-then))
			h.DayCounts[i] = h.DayCounts[i]*dayDecay + 1
		}
	}
}

// dayWeights gives more weight to the earlier days that resemble today. If weekends are quiet, the same weekday of last
// week weighs most. The model therefore needs neither a calendar nor a time zone.
func (h *history) dayWeights() (weights [days]float64) {
	for i := range weights {
		miss := float64(h.DayErrors[i]/max(h.DayCounts[i], 1)) + minValue/100
		weights[i] = math.Pow(miss, -4)
	}
	return weights
}

// usual returns the weighted mean of the values that the series had at the same time on earlier days.
func (h *history) usual(at Minute, weights *[days]float64) (value float64, ok bool) {
	var sum, total float64
	for i, weight := range weights {
		if then, ok := h.value(at - Minute(i+1)*day); ok {
			sum, total = sum+weight*then, total+weight
		}
	}
	return sum / total, total > 0
}
