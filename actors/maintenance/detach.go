package maintenance

import (
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// The methods in this file implement cluster.Detacher.

// Spilled returns the last entry that is spilled or detached.
func (s *Spiller) Spilled() uint64 { return repository.Read(s.state, (*repository.View).Spilled) }

// Detach records the places of consecutive entries, of which first is the first. It skips the entries that were spilled
// since the caller looked up their places.
func (s *Spiller) Detach(first uint64, places []storage.EntryPlace) error {
	return s.state.WrapError(s.state.Update(func(m *repository.Machine, eff *repository.Effects) error {
		for i, place := range places {
			if index := first + uint64(i); index > m.Spilled() {
				if err := m.Detach(index, place, eff); err != nil {
					return err
				}
			}
		}
		return nil
	}))
}

// PlanDetachedSpill is like PlanSpill, for detached entries from first on.
func (s *Spiller) PlanDetachedSpill(first, upTo uint64, budget int, need func(index uint64, from, to int)) (reached uint64, err error) {
	err = s.state.View(func(m *repository.View) (err error) {
		reached, err = m.PlanSpillAfter(first-1, upTo, budget, need)
		return err
	})
	return reached, s.state.WrapError(err)
}

// SpillDetached is like Spill, for the detached entries of one range, which starts at first.
func (s *Spiller) SpillDetached(first, upTo uint64, budget int, read func(index uint64) ([]byte, error)) (reached uint64, copied int, err error) {
	return s.spillAfter(first-1, upTo, budget, read, (*repository.Machine).SpillDetached)
}

// TakeReleased returns a range of indexes. It includes every spilled or detached entry of which a payload has stopped
// being needed since the previous call. Both results are 0 if there is no such entry.
func (s *Spiller) TakeReleased() (first, last uint64) {
	_ = s.state.View(func(m *repository.View) error { // cannot fail
		first, last = m.TakeReleased()
		return nil
	})
	return first, last
}
