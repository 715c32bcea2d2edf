package lease

import (
	"math"
	"testing"
	"time"
)

// modelBackend handles a fixed number of packets per second and queues the others. A worker holds
// at most 50.
type modelBackend struct {
	now   time.Duration
	bears float64
	took  time.Duration // latency without queueing
	fails int           // every n-th packet fails; 0: none
	n     int
}

// drive feeds a worker for d at the AdaptiveRate's limit, but at most offered per second, and
// returns the mean rate.
func (b *modelBackend) drive(t *AdaptiveRate, offered float64, d time.Duration) (mean float64) {
	type packet struct{ begin, end time.Duration }
	var held []packet // sorted by end time
	free := b.now     // when the backend can start the next packet
	from, given := b.now, 0
	for b.now < from+d {
		next := b.now + time.Duration(float64(time.Second)/min(t.Rate(), offered))
		if len(held) == 50 {
			next = max(next, held[0].end)
		} else if t.Rate() < offered {
			t.MarkThrottled()
		}
		for len(held) > 0 && held[0].end <= next {
			b.n++
			failed := b.fails > 0 && b.n%b.fails == 0
			n := 1
			if failed {
				n = 0
			}
			t.AddSample(held[0].begin, held[0].end, n, failed)
			held = held[1:]
		}
		b.now = next
		free = max(free, b.now) + time.Duration(float64(time.Second)/b.bears)
		held = append(held, packet{b.now, free + b.took})
		given++
	}
	return float64(given) / d.Seconds()
}

func TestTempoOfWorkers(t *testing.T) {
	plenty := math.Inf(1)
	for _, c := range []struct {
		name     string
		b        modelBackend
		offered  float64
		from, to float64 // packets a second, after a minute
	}{
		{"bears all", modelBackend{bears: 1000, took: 20 * time.Millisecond}, plenty, 97, 101},
		{"bears all, and takes its time", modelBackend{bears: 1000, took: 400 * time.Millisecond}, plenty, 97, 101},
		{"bears less than the most", modelBackend{bears: 60, took: 20 * time.Millisecond}, plenty, 45, 61},
		{"bears less than the least", modelBackend{bears: 10, took: 20 * time.Millisecond}, plenty, 9, 11},
		{"fails at times", modelBackend{bears: 1000, took: 20 * time.Millisecond, fails: 10}, plenty, 97, 101},
		{"fails often", modelBackend{bears: 1000, took: 20 * time.Millisecond, fails: 4}, plenty, 30, 31},
		{"has nothing to do", modelBackend{bears: 1000, took: 20 * time.Millisecond}, 20, 19, 21},
	} {
		t.Run(c.name, func(t *testing.T) {
			var tempo AdaptiveRate
			tempo.SetBounds(30, 100)
			if tempo.Rate() != 30 {
				t.Errorf("begins with %v/s", tempo.Rate())
			}
			c.b.drive(&tempo, c.offered, time.Minute)
			if got := c.b.drive(&tempo, c.offered, time.Minute); got < c.from || got > c.to {
				t.Errorf("%.1f packets/s, want %v to %v", got, c.from, c.to)
			}
			if c.offered < plenty && tempo.Rate() != 30 {
				t.Errorf("raised to %v/s though nothing waited", tempo.Rate())
			}
		})
	}
}

// The rate follows a changing backend, and is still stable hours later.
func TestTempoFollows(t *testing.T) {
	var tempo AdaptiveRate
	tempo.SetBounds(10, 200)
	b := &modelBackend{bears: 1000, took: 50 * time.Millisecond}
	for _, c := range []struct {
		name     string
		change   func()
		after    time.Duration
		from, to float64
	}{
		{"wide", func() {}, time.Minute, 195, 201},
		{"quick", func() { b.took = 2 * time.Millisecond }, 6 * time.Minute, 195, 201},
		{"a little slower", func() { b.took = 7 * time.Millisecond }, 0, 195, 201}, // three times, but no queue
		{"a tenth is left", func() { b.bears = 50 }, time.Minute, 35, 51},
		{"half of all fails", func() { b.fails = 2 }, time.Minute, 10, 11},
		{"it is back", func() { b.fails, b.bears = 0, 1000 }, time.Minute, 195, 201},
		{"slower by itself, and wide", func() { b.took = 200 * time.Millisecond }, 10 * time.Minute, 190, 201},
		{"hours later", func() {}, 5 * time.Hour, 190, 201},
	} {
		c.change()
		b.drive(&tempo, math.Inf(1), c.after)
		if got := b.drive(&tempo, math.Inf(1), time.Minute); got < c.from || got > c.to {
			t.Errorf("%s: %.1f packets/s, want %v to %v", c.name, got, c.from, c.to)
		}
	}
}
