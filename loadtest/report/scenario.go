package report

import (
	"fmt"
	"strings"
)

// Scenario is a scenario's result.
type Scenario struct {
	Name string `json:"name"`
	// Figures holds the measurements by name. A name ends with its unit.
	Figures map[string]float64 `json:"figures"`
	// Missed lists the missed goals. Violated promises are not listed here.
	Missed []string `json:"missed,omitempty"`
	// Lines are added to the text report.
	Lines []string `json:"-"`
}

// Set records a figure, rounded to three decimals.
func (s *Scenario) Set(name string, value float64) {
	if s.Figures == nil {
		s.Figures = make(map[string]float64)
	}
	s.Figures[name] = round(value)
}

// Linef adds a line to the text report.
func (s *Scenario) Linef(format string, args ...any) {
	s.Lines = append(s.Lines, fmt.Sprintf(format, args...))
}

// Goalf records that a goal was missed, if its first argument is false. The other arguments format the description.
func (s *Scenario) Goalf(met bool, format string, args ...any) {
	if !met {
		s.Missed = append(s.Missed, fmt.Sprintf(format, args...))
	}
}

// Add adds a scenario's result to the report; nil adds nothing. Missed goals appear in the verdict
// after the violations.
func (r *Report) Add(s *Scenario) {
	if s == nil {
		return
	}
	r.Scenario = s
	if len(s.Missed) == 0 {
		return
	}
	missed := strings.Join(s.Missed, ", ")
	if r.OK() {
		r.Verdict = missed
		return
	}
	r.Verdict += ", " + missed
}

// MissedOnlyGoals reports whether every promise held but the scenario missed a goal.
func (r *Report) MissedOnlyGoals() bool {
	return r.Scenario != nil && r.Verdict == strings.Join(r.Scenario.Missed, ", ")
}
