package report

import "testing"

func TestWords(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 999.4: "999", 999.5: "1,000", 1234567: "1,234,567", -12345: "-12,345"} {
		if got := Count(v); got != want {
			t.Errorf("%v: got %s, want %s", v, got, want)
		}
	}
	for v, want := range map[float64]string{0.834: "0.83", 4.14: "4.1", 41.4: "41", 1500: "1,500"} {
		if got := Millis(v); got != want {
			t.Errorf("%v ms: got %s, want %s", v, got, want)
		}
	}
}
