package forecast_test

import (
	"math"
	"math/rand/v2"
)

const (
	hour = 60
	day  = 24 * hour
	week = 7 * day
)

// load generates a test series. It is called for consecutive minutes, and minute 0 is the start of a Monday.
type load func(minute int) float64

func (l load) series(minutes int) []float64 {
	values := make([]float64, minutes)
	for i := range values {
		values[i] = max(l(i), 0)
	}
	return values
}

func isWeekend(minute int) bool { return minute/day%7 >= 5 }

func bell(minute int, at, width float64) float64 {
	x := (float64(minute%day) - at) / width
	return math.Exp(-x * x / 2)
}

// officeDays has a steep peak in the morning and a wide peak after lunch. Weekends have a fifth of the load. Each day
// is up to 15 % higher or lower, and the noise models independent arrivals.
func officeDays(r *rand.Rand) load {
	var today float64
	return func(minute int) float64 {
		if minute%day == 0 {
			if today = 0.85 + 0.3*r.Float64(); isWeekend(minute) {
				today /= 5
			}
		}
		level := today * (20 + 400*bell(minute, 9*hour, 20) + 250*bell(minute, 14*hour, 60))
		return level + math.Sqrt(level)*r.NormFloat64()
	}
}

// nightlyJob is idle, except for half an hour from 02:00.
func nightlyJob(r *rand.Rand) load {
	return func(minute int) float64 {
		if at := minute % day; at < 2*hour || at >= 2*hour+30 {
			return 0
		}
		return 100 + 10*r.NormFloat64()
	}
}

// gentleDays rises and falls so slowly that nearly all change within ten minutes is noise.
func gentleDays(r *rand.Rand) load {
	return func(minute int) float64 {
		level := 100 + 80*math.Sin(2*math.Pi*float64(minute)/day)
		return level + math.Sqrt(level)*r.NormFloat64()
	}
}

func whiteNoise(r *rand.Rand) load {
	return func(int) float64 { return 100 + 20*r.NormFloat64() }
}

func randomWalk(r *rand.Rand) load {
	level := 300.0
	return func(int) float64 {
		level = math.Abs(level + 3*r.NormFloat64())
		return level
	}
}

// bursts returns a load in which a burst begins about every three hours, and lasts for about a quarter of an hour.
func bursts(r *rand.Rand) load {
	var height float64
	return func(int) float64 {
		if height == 0 && r.IntN(3*hour) == 0 {
			height = 100 * r.ExpFloat64()
		} else if r.IntN(15) == 0 {
			height = 0
		}
		return height * (1 + 0.1*r.NormFloat64())
	}
}
