// Package cpulabel lets a CPU profile distinguish goroutines that run the same function. The load test uses that to
// find a node's busiest goroutine.
package cpulabel

import (
	"context"
	"math/rand/v2"
	"runtime/pprof"
	"strconv"
)

// Key is the name of the label.
const Key = "goroutine"

// Set gives the calling goroutine a label of its own. The goroutines that it starts later inherit the label, and
// differ from it by their first function.
func Set() { new(Label).Set() }

// Label is shared by goroutines that do one job, one after the other. The zero value is ready for use.
type Label struct{ labels context.Context }

// Set gives the label to the calling goroutine.
func (l *Label) Set() {
	if l.labels == nil {
		l.labels = pprof.WithLabels(context.Background(), pprof.Labels(Key, strconv.FormatUint(rand.Uint64(), 36)))
	}
	pprof.SetGoroutineLabels(l.labels)
}
