package link

import (
	"context"
	"math/rand/v2"
	"sync"

	"github.com/waystation/waystation/internal/alarm"
	"github.com/waystation/waystation/loadtest/options"
)

// Mesh holds one line in each direction between every two sites. Sites are numbered from 0.
type Mesh struct {
	lines   map[[2]int]*Line
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// NewMesh starts two lines for each link. The seed decides which packets are lost.
func NewMesh(links []options.Link, seed uint64) (*Mesh, error) {
	ctx, cancel := context.WithCancel(context.Background())
	m := &Mesh{lines: map[[2]int]*Line{}, cancel: cancel}
	for _, shape := range links {
		for _, way := range [][2]int{{shape.A, shape.B}, {shape.B, shape.A}} {
			a, err := alarm.New()
			if err != nil {
				m.Close()
				return nil, err
			}
			l := &Line{shape: shape, inFlight: make(chan packet, maxInFlight), random: rand.New(rand.NewPCG(seed, uint64(len(m.lines))))}
			m.lines[way] = l
			m.running.Go(func() { l.run(ctx, a) })
		}
	}
	return m, nil
}

// Line returns the line from one site to another, or nil if both sites are the same.
func (m *Mesh) Line(from, to int) *Line { return m.lines[[2]int{from, to}] }

// Close stops the lines. It may be called twice.
func (m *Mesh) Close() {
	m.cancel()
	m.running.Wait()
}
