package actors

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/alarm"
)

// beatTimer wakes the partitions that rest until a beat. A beat is a millisecond or
// few, and a timer of Go's late by as much.
type beatTimer struct {
	relay *Relay
	alarm *alarm.Alarm

	mu        sync.Mutex
	ringsAt   time.Duration // when the alarm rings; 0: nobody rests
	lingering []*Partition
}

func newBeatTimer(r *Relay) (*beatTimer, error) {
	a, err := alarm.New()
	if err != nil {
		return nil, err
	}
	return &beatTimer{relay: r, alarm: a}, nil
}

// wakeAt has p's loop woken at until, a time of the relay's, or before: it looks at the
// clock itself, and rests again if that was for another one's sake.
func (m *beatTimer) wakeAt(p *Partition, until time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ringsAt == 0 || until < m.ringsAt {
		if m.alarm.Set(until-m.relay.now()) != nil {
			p.wakeLoop() // it is closed, and the loop about to be told to end
			return
		}
		m.ringsAt = until
	}
	if !slices.Contains(m.lingering, p) {
		m.lingering = append(m.lingering, p)
	}
}

// run wakes who rests until the alarm is closed.
func (m *beatTimer) run() {
	defer m.relay.loops.Done()
	var woken []*Partition
	for m.alarm.Wait() == nil {
		m.mu.Lock()
		woken, m.lingering, m.ringsAt = m.lingering, woken[:0], 0
		m.mu.Unlock()
		for _, p := range woken {
			p.wakeLoop()
		}
	}
}
