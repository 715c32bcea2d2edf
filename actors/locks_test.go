package actors

import (
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

func TestSharedTypesTakeTheirLocks(t *testing.T) {
	var (
		idle      spareActors
		used      actorLRU
		partition Partition
	)
	beats, wakes, labels, restarts := &beatClock{period: 1}, &beatTimer{ringsAt: 1}, newKindCounters(), newSupervisor(nil)
	for _, x := range []struct {
		name string
		mu   sync.Locker
		call func()
	}{
		{"spares.put", &idle.mu, func() { idle.put(&activeRepo{}) }},
		{"spares.take", &idle.mu, func() { idle.take() }},
		{"ages.add", &used.mu, func() { used.add(&activeRepo{}) }},
		{"ages.take", &used.mu, func() { used.takeUnused(1, 0) }},
		{"beat.proposed", &beats.mu, func() { beats.recordEntry(0, 1) }},
		{"beat.next", &beats.mu, func() { beats.nextProposal(0, 0) }},
		{"metronome.rest", &wakes.mu, func() { wakes.wakeAt(&partition, 2) }},
		{"kinds.learn", labels.mu.RLocker(), func() { labels.addKind("k") }},
		{"kinds.count", &labels.mu, func() { labels.count([]byte("k")) }},
		{"supervisor.after", &restarts.mu, func() { restarts.restartAfter(time.Hour, func() {}) }},
		{"supervisor.close", &restarts.mu, restarts.close},
	} {
		actorstest.Equal(t, x.name+" waits for its lock", actorstest.WaitsForLock(x.mu, x.call), true)
	}
}
