package forecast_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/admin/flow/forecast"
)

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

// observed returns a model that has seen a series from minute 0.
func observed(series []float64) *forecast.Model {
	m := &forecast.Model{}
	for i, value := range series {
		m.Observe(forecast.Minute(i), value)
	}
	return m
}

func lineOf(t *testing.T, m *forecast.Model) []float64 {
	t.Helper()
	line, ok := m.Forecast()
	testkit.Equal(t, "there is a forecast", ok, true)
	return line[:]
}

func TestErrorAgainstTheSameAsNow(t *testing.T) {
	for _, c := range []struct {
		name string
		load func(*rand.Rand) load
		most float64
	}{
		{"office days", officeDays, 0.7},
		{"nightly job", nightlyJob, 0.7},
		{"gentle days", gentleDays, 0.75}, // a forecast that knew the noise-free load would score 0.71
		{"white noise", whiteNoise, 0.75},
		{"random walk", randomWalk, 1},
		{"bursts", bursts, 1},
	} {
		for seed := uint64(1); seed <= 2; seed++ {
			s := forecast.Evaluate(c.load(seeded(seed)).series(2*week), week)
			t.Logf("%s, seed %d: %.3f", c.name, seed, s)
			if !(max(s.EachMinute, s.LastMinute, s.Mean) <= c.most+1e-6) {
				t.Errorf("%s, seed %d: %+v, want at most %v", c.name, seed, s, c.most)
			}
		}
	}
}

func TestAPeakIsExpectedFromIdleOnTheFourthDay(t *testing.T) {
	series := nightlyJob(seeded(1)).series(4 * day)
	testkit.Equal(t, "20 minutes before", slices.Max(lineOf(t, observed(series[:3*day+100]))), 0)
	line := lineOf(t, observed(series[:3*day+115]))
	if slices.Max(line[:5]) > 0 || slices.Min(line[5:]) < 60 || slices.Max(line) > 140 {
		t.Errorf("5 minutes before a load of 100: %.0f", line)
	}
	testkit.Equal(t, "15 minutes after", slices.Max(lineOf(t, observed(series[:3*day+165]))), 0)
}

func TestWeekendsAreLearned(t *testing.T) {
	job := nightlyJob(seeded(1))
	series := load(func(minute int) float64 {
		if isWeekend(minute) {
			return 0
		}
		return job(minute)
	}).series(3 * week)
	before := func(days int) float64 { return slices.Max(lineOf(t, observed(series[:days*day+115]))) }
	if saturday, monday := before(12), before(14); saturday > 15 || monday < 70 {
		t.Errorf("before the hour of a load of 100: %.0f on Saturday, %.0f on Monday", saturday, monday)
	}
}

func TestATrendIsContinuedWithoutEarlierDays(t *testing.T) {
	line := lineOf(t, observed(load(func(minute int) float64 { return 100 + 5*float64(minute) }).series(45)))
	if want := 100 + 5.0*54; math.Abs(line[9]-want) > 10 {
		t.Errorf("%.0f, want %v at the end", line, want)
	}
}

func TestAGapIsNotIdleTime(t *testing.T) {
	series := nightlyJob(seeded(1)).series(5*day + 115)
	for i := 3 * day; i < 5*day+100; i++ {
		series[i] = math.NaN()
	}
	if line := lineOf(t, observed(series)); line[9] < 70 {
		t.Errorf("%.0f, want the peak of the days before the gap", line)
	}
	_, ok := observed(series[:3*day+forecast.Horizon]).Forecast()
	testkit.Equal(t, "a forecast after ten minutes without values", ok, false)
}

func TestAJumpOfTheClockLeavesNoValueAtAWrongTime(t *testing.T) {
	for _, jump := range []forecast.Minute{-2 * week, -day, -3, 3, day, 2 * week} {
		var m forecast.Model
		const start, end = 3 * week, 3*week + 2*day
		valueAt := func(at forecast.Minute) float64 { return float64(10 + at%97) }
		for at := forecast.Minute(start); at <= end; at++ {
			m.Observe(at, valueAt(at))
		}
		now := end + jump
		m.Observe(now, valueAt(now))
		for at := now - week; at <= now+day; at++ {
			value, ok := m.Value(at)
			if want := at == now || at >= start && at <= min(end, now); ok != want || ok && math.Abs(value/valueAt(at)-1) > 0.04 {
				t.Fatalf("jump by %d: minute %d has %v, %v", jump, at-now, value, ok)
			}
		}
	}
}

func TestAMergeGivesTheForecastOfTheCompleteModel(t *testing.T) {
	series := officeDays(seeded(1)).series(3*day + 500)
	complete, withGap, young := observed(series), slices.Clone(series), &forecast.Model{}
	for i := 2*day + 400; i < len(series); i++ {
		withGap[i] = math.NaN()
	}
	young.Observe(complete.Newest(), series[len(series)-1])
	for name, m := range map[string]*forecast.Model{"empty": {}, "young": young, "with a gap": observed(withGap)} {
		m.Merge(complete)
		testkit.Equal(t, name, lineOf(t, m), lineOf(t, complete))
	}
	early := observed(series[:day])
	young = &forecast.Model{}
	young.Observe(day+5, 7)
	early.Observe(day+5, math.NaN())
	early.Merge(young)
	value, _ := early.Value(day + 5)
	testkit.Equal(t, "a value from the model that has learned less", value, 7)
}

func TestADecodedModelContinuesLikeTheOriginal(t *testing.T) {
	m := observed(officeDays(seeded(1)).series(2 * day))
	encoded := m.Append(nil)
	again := testkit.Must(forecast.Decode(encoded))
	m.Observe(2*day, 50)
	again.Observe(2*day, 50)
	testkit.Equal(t, "forecast", lineOf(t, again), lineOf(t, m))
	for _, b := range [][]byte{nil, encoded[:len(encoded)-1], append(slices.Clone(encoded), 0), append([]byte{0}, encoded[1:]...)} {
		testkit.IsError(t, "another length or version", testkit.ErrorOf(forecast.Decode(b)), forecast.ErrEncoding)
	}
}

func TestAnyValuesAndTimesGiveAFiniteForecast(t *testing.T) {
	values := []float64{0, 0, 0, 1e-300, 0.01, 1, 1e5, 1e300, math.Inf(1), math.NaN(), -1}
	for seed := range uint64(10) {
		r, m, at := seeded(seed), &forecast.Model{}, forecast.Minute(0)
		for range 2 * day {
			if at++; r.IntN(300) == 0 {
				at = max(at+forecast.Minute(r.IntN(2*day)-day), 0)
			}
			m.Observe(at, values[r.IntN(len(values))])
			if line, _ := m.Forecast(); !(slices.Min(line[:]) >= 0 && slices.Max(line[:]) < 1e6) {
				t.Fatalf("seed %d, minute %d: %v", seed, at, line)
			}
		}
	}
}
