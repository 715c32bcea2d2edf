package schedule

import (
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

// These zones changed their rules in 2026. An image has no zone files besides the built-in ones.
func TestBuiltInZonesAreCurrent(t *testing.T) {
	noon := time.Date(2027, time.January, 9, 12, 0, 0, 0, time.UTC)
	for name, hour := range map[string]int{"America/Vancouver": 5, "America/Edmonton": 6, "Africa/Casablanca": 12, "Europe/Berlin": 13} {
		testkit.Equal(t, name, noon.In(testkit.Must(builtInZone(name))).Hour(), hour)
	}
}
