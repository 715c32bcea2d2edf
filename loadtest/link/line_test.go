package link_test

import (
	"slices"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/link"
	"github.com/waystation/waystation/loadtest/options"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func newLine(t *testing.T, shape options.Link) *link.Line {
	shape.B = 1
	m, err := link.NewMesh([]options.Link{shape}, 1)
	testkit.NoError(t, err)
	t.Cleanup(m.Close)
	return m.Line(0, 1)
}

// send sends n packets at once. It returns the indexes of the packets that arrived, and the time until the last arrival.
func send(l *link.Line, n, size int) (arrived []int, took time.Duration) {
	begin, done := time.Now(), make(chan struct{}, 1)
	for i := range n {
		l.Send(size, func() { arrived, took = append(arrived, i), time.Since(begin) })
	}
	for { // an empty packet marks the end; repeat it, because it may be lost too
		l.Send(0, func() {
			select {
			case done <- struct{}{}:
			default:
			}
		})
		select {
		case <-done:
			return arrived, took
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func TestDelayAndLoss(t *testing.T) {
	l := newLine(t, options.Link{RTT: 60 * time.Millisecond, Loss: 0.1})
	arrived, took := send(l, 10_000, 100)
	if n := len(arrived); n < 8800 || n > 9200 || !slices.IsSorted(arrived) || took < 30*time.Millisecond {
		t.Errorf("%d of 10000 arrived after %v; in order: %v", n, took, slices.IsSorted(arrived))
	}
	testkit.Equal(t, "bytes", l.Bytes(), int64(100*len(arrived)))
}

// Transmitting one packet takes 50 ms at this bandwidth, so a burst overflows the router's buffer.
func TestBandwidth(t *testing.T) {
	arrived, took := send(newLine(t, options.Link{Bandwidth: 20_000}), 1000, 1000)
	if n := len(arrived); n < 2 || n == 1000 || took < time.Duration(n)*50*time.Millisecond {
		t.Errorf("%d of 1000 arrived after %v", n, took)
	}
}
