package delivery

import "github.com/waystation/waystation/actors/repository"

// WithoutWorkers keeps of a list the groups that nobody works for here, and has not lately.
func (k *keeper) WithoutWorkers(list []repository.GroupID) []repository.GroupID {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := list[:0]
	for _, id := range list {
		if k.windows[id] == nil {
			out = append(out, id)
		}
	}
	return out
}

// MaintenanceDone has groups looked for in the index again that somebody came back to while they were sent to rest.
func (k *keeper) MaintenanceDone(list []repository.GroupID) {
	defer k.poke()
	now := k.d.cfg.NowMs()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, id := range list {
		if w := k.windows[id]; w != nil {
			w.Later(now)
		}
	}
}

// UpdateSettings implements maintenance.Groups.
func (k *keeper) UpdateSettings(groups []repository.GroupConfig) { k.d.learn(groups) }
