package delivery

import (
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
)

func TestSharedTypesTakeTheirLocks(t *testing.T) {
	var service Service
	workers := newWorkerRegistry(func() time.Duration { return 0 })
	var worker *workerRecord
	for _, x := range []struct {
		name string
		mu   sync.Locker
		call func()
	}{
		{"Service.session", &service.mu, func() { service.findSession(workerKey{}) }},
		{"roster.enter", &workers.mu, func() { worker = workers.acquire(workerKey{}, "g", false) }},
		{"roster.connect", &workers.mu, func() { workers.connect(worker, &WorkerDescription{}, "") }},
		{"roster.after", &workers.mu, func() { workers.listAfter(&WorkerQuery{Limit: 1}) }},
		{"roster.disconnect", &workers.mu, func() { workers.disconnect(worker, false) }},
		{"roster.exit", &workers.mu, func() { workers.release(worker) }},
		{"roster.drop", &workers.mu, func() { workers.removeGroup(0) }},
	} {
		actorstest.Equal(t, x.name+" waits for its lock", actorstest.WaitsForLock(x.mu, x.call), true)
	}
}
