package delivery

import "github.com/waystation/waystation/actors/repository"

// WithoutWorkers keeps of a list the groups that nobody works for here, and has not lately.
func (pl *partitionLeader) WithoutWorkers(list []repository.GroupID) []repository.GroupID {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	out := list[:0]
	for _, id := range list {
		if pl.windows[id] == nil {
			out = append(out, id)
		}
	}
	return out
}

// MaintenanceDone has groups looked for in the index again that somebody came back to while they were sent to rest.
func (pl *partitionLeader) MaintenanceDone(list []repository.GroupID) {
	defer pl.wake()
	now := pl.d.cfg.NowMs()
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, id := range list {
		if w := pl.windows[id]; w != nil {
			w.Later(now)
		}
	}
}

// UpdateSettings implements maintenance.Groups.
func (pl *partitionLeader) UpdateSettings(groups []repository.GroupConfig) {
	pl.d.updateSettings(groups)
}
