package actors

import (
	"regexp"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// waitsForLock says whether call blocks while mu is held. It reads the goroutine's state, so that it needs neither
// the race detector nor lucky timing.
func waitsForLock(mu sync.Locker, call func()) bool {
	blocked := regexp.MustCompile(`\[sync\.(RW)?Mutex\.R?Lock.*\n(.+\n)*.*waitsForLock\.func`)
	var running sync.WaitGroup
	var returned atomic.Bool
	defer running.Wait()
	mu.Lock()
	defer mu.Unlock()
	running.Go(func() { call(); returned.Store(true) })
	for stacks := make([]byte, 4<<20); !returned.Load(); {
		runtime.Gosched()
		if blocked.Match(stacks[:runtime.Stack(stacks, true)]) {
			return true
		}
	}
	return false
}

func TestSharedTypesTakeTheirLocks(t *testing.T) {
	var (
		free      pool[int]
		idle      spares
		used      ages
		partition Partition
		service   DeliveryService
	)
	beats, wakes, labels, restarts := &beat{every: 1}, &metronome{until: 1}, newKinds(), newSupervisor(nil)
	workers := newRoster(func() time.Duration { return 0 })
	var worker *member
	for _, x := range []struct {
		name string
		mu   sync.Locker
		call func()
	}{
		{"pool.put", &free.mu, func() { free.put(new(int)) }},
		{"pool.get", &free.mu, func() { free.get() }},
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
		{"Partition.readable", &partition.viewMu, func() { _ = partition.readable() }},
		{"DeliveryService.session", &service.mu, func() { service.session(workerKey{}) }},
		{"roster.enter", &workers.mu, func() { worker = workers.enter(workerKey{}, "g", false) }},
		{"roster.connect", &workers.mu, func() { workers.connect(worker, &WorkerSelf{}, "") }},
		{"roster.after", &workers.mu, func() { workers.after(&WorkerQuery{Limit: 1}) }},
		{"roster.disconnect", &workers.mu, func() { workers.disconnect(worker, false) }},
		{"roster.exit", &workers.mu, func() { workers.exit(worker) }},
		{"roster.drop", &workers.mu, func() { workers.drop(0) }},
	} {
		equal(t, x.name+" waits for its lock", waitsForLock(x.mu, x.call), true)
	}
}
