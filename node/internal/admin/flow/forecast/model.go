package forecast

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

// Horizon is the number of minutes that a forecast covers.
const Horizon = 10

// Minute counts the minutes since the Unix epoch. It is never negative.
type Minute int64

// Line is a forecast. It has one value for each of the minutes that follow the newest observed minute.
type Line [Horizon]float64

const (
	// trustDecay fades out old errors, so that the model's accuracy is judged mostly by the last three days.
	trustDecay = 1 - 1.0/(3*day)
	// The model is used only if its error, divided by the error of repeating the newest value, is below trustedRatio. Smaller gains may be luck.
	trustedRatio = 0.98
)

// Model holds the last week of a series, and the weights learned from the series. Its size is fixed. The zero value is an
// empty model. It is not safe for concurrent use.
type Model struct{ s state }

// state holds a Model's data. Its fields are exported, because encoding/binary requires that.
type state struct {
	History history
	Fits    [Horizon]fit
	// Pending holds the forecasts of the last ten minutes, until the real values are known and the model can learn from its errors.
	Pending [Horizon][Horizon]float32
	// Decaying sums of absolute errors: Corrected for the model's forecasts, and Uncorrected for just repeating the newest value.
	Corrected, Uncorrected float64
	// Learned is the number of minutes that the model has observed.
	Learned int64
}

// Observe adds the value of a minute that has ended. Skipped minutes, negative values and NaN become gaps. If the given minute is
// earlier than the newest minute, Observe assumes that the clock was set back, and drops the values of the later minutes.
func (m *Model) Observe(at Minute, value float64) {
	s := &m.s
	s.History.moveTo(at)
	if !(value >= 0) {
		return
	}
	value = min(value, maxValue)
	s.History.set(value)
	s.Learned++
	w := s.History.window()
	s.learn(&w, value)
	s.History.scoreDays(value)
	for i, x := range s.corrected(&w) {
		s.Pending[at%Horizon][i] = float32(x)
	}
}

// learn compares a value with the forecasts that were made for it.
func (s *state) learn(w *window, value float64) {
	s.Corrected, s.Uncorrected = s.Corrected*trustDecay, s.Uncorrected*trustDecay
	for i := range s.Fits {
		ahead := i + 1
		made := s.History.Newest - Minute(ahead)
		before, ok := s.History.value(made)
		if !ok {
			continue
		}
		miss := math.Abs(value - float64(s.Pending[made%Horizon][i]))
		s.Corrected, s.Uncorrected = s.Corrected+miss, s.Uncorrected+math.Abs(value-before)
		s.Fits[i].add(w.signals(now-ahead, ahead), value-before, miss)
	}
}

func (s *state) corrected(w *window) (line Line) {
	for i := range line {
		ahead := i + 1
		line[i] = min(max(w.values[now]+s.Fits[i].predict(w.signals(now, ahead)), 0), w.ceiling(ahead))
	}
	return line
}

// Forecast predicts the values of the minutes that follow the newest observed minute. ok is false if the last ten minutes are all gaps.
func (m *Model) Forecast() (line Line, ok bool) {
	s := &m.s
	for age := range Minute(Horizon) {
		made := s.History.Newest - age
		value, ok := s.History.value(made)
		if !ok {
			continue
		}
		for i := range line {
			if line[i] = value; s.Corrected < trustedRatio*s.Uncorrected {
				line[i] = float64(s.Pending[made%Horizon][min(i+int(age), Horizon-1)])
			}
		}
		return line, true
	}
	return line, false
}

// Newest returns the minute that was observed last.
func (m *Model) Newest() Minute { return m.s.History.Newest }

// Value returns the value of a minute of the last week. A value that is older than an hour is exact to about 4 %.
func (m *Model) Value(at Minute) (value float64, ok bool) { return m.s.History.value(at) }

// IsIdle reports whether the last week has only zeros and gaps.
func (m *Model) IsIdle() bool {
	return !slices.ContainsFunc(m.s.History.Codes[:], func(code uint8) bool { return code > zero })
}

// Merge fills m's gaps from another model of the same series. If the other model has observed more minutes, m also
// copies its learned weights. m keeps its newest minute, unless m is empty.
func (m *Model) Merge(other *Model) {
	mine, theirs := m.s, other.s
	if mine.Learned == 0 {
		m.s = theirs
		return
	}
	theirs.History.moveTo(mine.History.Newest)
	if theirs.Learned > mine.Learned {
		mine, theirs = theirs, mine
	}
	for age := range Minute(Horizon) { // where a gap is filled from the other model, also copy that minute's pending forecast
		at := mine.History.Newest - age
		if _, ok := mine.History.value(at); !ok && at >= 0 {
			mine.Pending[at%Horizon] = theirs.Pending[at%Horizon]
		}
	}
	mine.History.fillGaps(&theirs.History)
	m.s = mine
}

// encodingVersion is the first byte of an encoded model. Increase it when the layout or the meaning of the type state changes.
const encodingVersion = 1

// ErrEncoding means that the input is not a model in the current encoding version.
var ErrEncoding = errors.New("not a forecast model of this version")

// Append appends the model's encoding to b.
func (m *Model) Append(b []byte) []byte {
	b, _ = binary.Append(append(b, encodingVersion), binary.LittleEndian, &m.s) // cannot fail, because the state has a fixed size
	return b
}

// Decode decodes a model that Append has encoded. It does not keep b. The encoding has no checksum.
func Decode(b []byte) (*Model, error) {
	m := &Model{}
	if len(b) == 0 || b[0] != encodingVersion {
		return nil, ErrEncoding
	}
	if n, err := binary.Decode(b[1:], binary.LittleEndian, &m.s); err != nil || n != len(b)-1 || m.Newest() < 0 {
		return nil, ErrEncoding
	}
	return m, nil
}
