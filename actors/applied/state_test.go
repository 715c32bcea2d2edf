package applied

import (
	"errors"
	"sync"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

func TestCheckWantsSpilledPayloads(t *testing.T) {
	s := actorstest.Must(Open(0, actorstest.NewState(), Config{}))
	c := payloadChecker{state: s, m: s.machine}
	actorstest.Equal(t, "missing in the spill", errors.Is(c.checkInSnapshot(repository.Ref{Index: c.m.Spilled(), Length: 1}), ErrDamaged), true)
	actorstest.Equal(t, "not spilled yet", c.checkInSnapshot(repository.Ref{Index: c.m.Spilled() + 1, Length: 1}), nil)
}

// A partition with damaged records says so until they are cleared away or replaced.
func TestDamagedPartitionRecovers(t *testing.T) {
	for _, installed := range []bool{false, true} {
		state, reloads := actorstest.NewState(), 0
		key, _ := repository.RaftStateKeys(0)
		b := state.NewBatchSize(64)
		b.Set(key, []byte{0xff})
		actorstest.Equal(t, "damage", b.Commit(), nil)
		p := actorstest.Must(Open(0, state, Config{Reloaded: func() { reloads++ }}))
		empty := p.machine
		_, _, err := p.Applied()
		actorstest.Equal(t, "corrupt", errors.Is(err, storage.ErrCorrupt) && errors.Is(p.Installed(), storage.ErrCorrupt), true)
		b = state.NewBatchSize(64)
		b.Delete(key)
		actorstest.Equal(t, "clear", b.Commit(), nil)
		if installed {
			err = p.Installed()
		} else {
			_, _, err = p.Applied()
		}
		actorstest.Equal(t, "error", errors.Join(err, p.loadErr), nil)
		actorstest.Equal(t, "the machine is new, and learns its ids", p.machine != empty && reloads == 1, true)
	}
}

func TestSharedTypesTakeTheirLocks(t *testing.T) {
	var free freeList[int]
	var state State
	for _, x := range []struct {
		name string
		mu   sync.Locker
		call func()
	}{
		{"freeList.put", &free.mu, func() { free.put(new(int)) }},
		{"freeList.get", &free.mu, func() { free.get() }},
		{"State.retryLoad", &state.mu, func() { _ = state.retryLoad() }},
	} {
		actorstest.Equal(t, x.name+" waits for its lock", actorstest.WaitsForLock(x.mu, x.call), true)
	}
}
