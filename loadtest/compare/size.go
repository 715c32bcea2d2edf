package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/size"
)

// packetSize is the number of bytes of a packet's content.
type packetSize int

const (
	kib packetSize = 1 << 10
	mib packetSize = 1 << 20
	// sourceFiles is a special value that selects the files of a source tree instead of a fixed size.
	sourceFiles packetSize = math.MaxInt32
)

const (
	// The publish window of both systems has at most maxWindow packets, which is the load test's
	// default, and at most maxWindowBytes. JetStream drops messages beyond 128 MiB that wait for one
	// stream.
	maxWindow      = 4096
	maxWindowBytes = 64 * mib
	// windowStep divides every window, so that JetStream's connections and their fast ingest can
	// use all of it.
	windowStep = 32

	minSize packetSize = 16
	maxSize            = maxWindowBytes / windowStep
)

// parseSizes reads a list such as "100,10KiB,1MiB,source".
func parseSizes(list string) (sizes []packetSize, err error) {
	for text := range strings.SplitSeq(list, ",") {
		if text == "source" {
			sizes = append(sizes, sourceFiles)
			continue
		}
		n, err := size.Parse(text)
		if err != nil || packetSize(n) < minSize || packetSize(n) > maxSize {
			return nil, fmt.Errorf("%q: must be %v to %v, written as 100, 10KiB or 1MiB, or the word source", text, minSize, maxSize)
		}
		sizes = append(sizes, packetSize(n))
	}
	slices.Sort(sizes)
	return slices.Compact(sizes), nil
}

// String formats the size in the largest unit that gives a whole number.
func (s packetSize) String() string {
	switch {
	case s == sourceFiles:
		return "source files"
	case s%mib == 0:
		return fmt.Sprintf("%d MiB", s/mib)
	case s%kib == 0:
		return fmt.Sprintf("%d KiB", s/kib)
	}
	return fmt.Sprintf("%d bytes", int(s))
}

// window returns how many packets of this size may wait for a receipt.
func (s packetSize) window() int {
	if s == sourceFiles {
		return maxWindow
	}
	return min(maxWindow, int(maxWindowBytes/s)/windowStep*windowStep)
}
