package actors

import (
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

func TestSharedTypesTakeTheirLocks(t *testing.T) {
	var (
		idle      spares
		used      ages
		partition Partition
	)
	beats, wakes, labels, restarts := &beat{every: 1}, &metronome{until: 1}, newKinds(), newSupervisor(nil)
	for _, x := range []struct {
		name string
		mu   sync.Locker
		call func()
	}{
		{"spares.put", &idle.mu, func() { idle.put(&resident{}) }},
		{"spares.take", &idle.mu, func() { idle.take() }},
		{"ages.add", &used.mu, func() { used.add(&resident{}) }},
		{"ages.take", &used.mu, func() { used.take(1, 0) }},
		{"beat.proposed", &beats.mu, func() { beats.proposed(0, 1) }},
		{"beat.next", &beats.mu, func() { beats.next(0, 0) }},
		{"metronome.rest", &wakes.mu, func() { wakes.rest(&partition, 2) }},
		{"kinds.learn", labels.mu.RLocker(), func() { labels.learn("k") }},
		{"kinds.count", &labels.mu, func() { labels.count([]byte("k")) }},
		{"supervisor.after", &restarts.mu, func() { restarts.after(time.Hour, func() {}) }},
		{"supervisor.close", &restarts.mu, restarts.close},
	} {
		actorstest.Equal(t, x.name+" waits for its lock", actorstest.WaitsForLock(x.mu, x.call), true)
	}
}
