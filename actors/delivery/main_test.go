package delivery

import (
	"flag"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if flag.Parse(); flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(800) // the heap is small, so by default the collector runs very often
	}
	goleak.VerifyTestMain(m)
}

var longFlag = flag.Bool("long", false, "run more seeds and larger sizes")

// sized picks a test's size: the second argument if the flag -long is set, and otherwise the first.
func sized(usual, long int) int {
	if *longFlag {
		return long
	}
	return usual
}
