package config

import (
	"strings"
	"testing"
)

func TestUnknownZonesRecognisesAListWithCommas(t *testing.T) {
	for _, zones := range [][]string{{"a,b"}, {"a,", "b"}} {
		if got := UnknownZones(zones, []string{"a", "b"}); !strings.Contains(got, "without commas") {
			t.Errorf("%q: %s", zones, got)
		}
	}
}
