package apijson

import (
	"strings"
	"testing"
	"time"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func readBudget(text string) (n uint64, period time.Duration, err error) {
	s := &waystationv1.GroupSettings{}
	err = SetRate(s.ProtoReflect(), s.ProtoReflect().Descriptor().Fields().ByName("budget"), text)
	return uint64(s.GetBudget()), s.GetBudgetPeriod().AsDuration(), err
}

var writtenRates = map[string]string{
	"50": "50/s", "0": "0/s", "010/m": "10/m", " 50 / m ": "50/m", "50/10s": "50/10s", "50/1h30m": "50/1h30m0s",
	"50/min": "50/m", "50 requests per Minute": "50/m", "5/10 secs": "5/10s", "9/hr": "9/h", "9/day": "9/d", "500 RPM": "500/m",
	"40k/m": "40000/m", "1.5M tokens/min": "1500000/m", "30K TPD": "30000/d", "40,000/m": "40000/m", "1\u202f000\u202f000/h": "1000000/h",
	"0.5/s": "1/2s", ".5": "1/2s", "0.125/s": "1/8s", "2.5/s": "3/1.2s", "0.3/s": "1/3.334s", "3.0/m": "3/m",
}

func TestWindowsAreSplitOnlyAfterAPeriod(t *testing.T) {
	for text, want := range map[string]string{
		"40,000/m,1,000,000/d": "40000/m,1000000/d", "50/min, 1k per day": "50/m,1000/d", "500 RPM,10,000 RPD": "500/m,10000/d", "1,000": "1000/s",
		"50/m,": "", "50/m,,1/d": "", "50,1000/d": "", "50/m,1/10ms": "",
	} {
		if list, err := ParseWindows(text); FormatWindows(list) != want || (err == nil) != (want != "") {
			t.Errorf("%q is %q, %v; want %q", text, FormatWindows(list), err, want)
		}
	}
}

func TestRatesAsPeopleWriteThem(t *testing.T) {
	for text, want := range writtenRates {
		if n, period, err := readBudget(text); err != nil || Rate(n, period) != want {
			t.Errorf("%q is %s, %v; want %s", text, Rate(n, period), err, want)
		}
	}
	for want, texts := range map[string][]string{
		"groups of three":         {"40,5/m", "0,500/s", "4,00,000/m", "1.000,5/m", "1.000.000/m", "."},
		"thousands or a fraction": {"40.000/m", "1.500k/m"},
		"such as 50/m":            {"", "50m", "50/", "/m", "50/M", "50/month", "50/ms", "-1/m", "1e3/m", "5/0s", "5/-1s", "5/m/m"},
		"smaller number":          {"5000M/d"},
		"more than a day":         {"0.5/d"},
	} {
		for _, text := range texts {
			if _, _, err := readBudget(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v; want an error with %q", text, err, want)
			}
		}
	}
}

// A stored rate is at most 0.1 % below the input, and never above it. Printing and parsing it again gives the same rate.
func FuzzRate(f *testing.F) {
	for text := range writtenRates {
		f.Add(text)
	}
	f.Add("40,000/m,0")
	f.Fuzz(func(t *testing.T, text string) {
		written, _ := ParsePerSecond(text)
		if whole, err := ParseWholePerSecond(text); err == nil && float64(whole) != written {
			t.Fatalf("%q is both %d and %g a second", text, whole, written)
		}
		if list, _ := ParseWindows(text); len(list) > 1 { // several windows have no single rate
			if again, err := ParseWindows(FormatWindows(list)); FormatWindows(again) != FormatWindows(list) {
				t.Fatalf("%s reads as %s, %v", FormatWindows(list), FormatWindows(again), err)
			}
			return
		}
		n, period, err := readBudget(text)
		if err != nil || period != 0 && period < time.Second { // the node refuses such a period
			return
		}
		period = max(period, time.Second)
		if stored := float64(n) / period.Seconds(); stored > written*(1+1e-12) || stored < written*0.999 {
			t.Fatalf("%q is stored as %s", text, Rate(n, period))
		}
		if again, samePeriod, err := readBudget(Rate(n, period)); again != n || samePeriod != period {
			t.Fatalf("%s reads as %s, %v", Rate(n, period), Rate(again, samePeriod), err)
		}
	})
}
