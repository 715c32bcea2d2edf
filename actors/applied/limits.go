package applied

import (
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// limitsCache lets publishers read a namespace's limits without waiting for Apply. It is written under
// State.mu.
type limitsCache struct {
	ofDefault     atomic.Pointer[publishLimits]
	others        sync.Map // from namespace.ID to *publishLimits; only those that were asked for
	settingsIndex uint64   // the Machine's, for which the values are valid

	fullOfExtended atomic.Bool // after a recent entry
	shortOfBytes   atomic.Bool // after the last entry
}

// publishLimits are the limits that the leader checks before it proposes a packet.
type publishLimits struct{ retentionMs, packetBytes uint64 }

// groupsPerEntry limits how many groups the search for extended packets visits for each entry, on average.
const groupsPerEntry = 64

// update refreshes the default namespace's limits and forgets the others, after any change of settings.
func (c *limitsCache) update(m *repository.View) {
	if m.Applied()%uint64(1+m.GroupCount()/groupsPerEntry) == 0 {
		c.fullOfExtended.Store(m.IsFullOfExtended())
	}
	c.shortOfBytes.Store(m.IsShortOfRetentionBytes())
	if index := m.SettingsIndex(); index != c.settingsIndex || c.ofDefault.Load() == nil {
		_, limits, _ := m.Namespace(namespace.Default)
		c.ofDefault.Store(&publishLimits{limits.RetentionMs, limits.PacketBytes})
		c.others.Clear()
		c.settingsIndex = index
	}
}

// limitsOf returns nil if the partition does not have the namespace.
func (s *State) limitsOf(id namespace.ID) *publishLimits {
	c := &s.limits
	x := c.ofDefault.Load()
	if id != namespace.Default {
		cached, _ := c.others.Load(id)
		x, _ = cached.(*publishLimits)
	}
	if x != nil {
		return x
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, limits, ok := s.machine.Namespace(id)
	if !ok {
		return nil
	}
	x = &publishLimits{limits.RetentionMs, limits.PacketBytes}
	if id != namespace.Default {
		c.others.Store(id, x)
	}
	return x
}

// RetentionMs is a namespace's retention in milliseconds, or 0 if it is not known yet. It waits for
// Apply only outside the default namespace, at the first call after a change of any settings.
func (s *State) RetentionMs(id namespace.ID) int64 {
	if id == namespace.Default && s.limits.ofDefault.Load() == nil {
		return 0 // before the first write
	}
	if x := s.limitsOf(id); x != nil {
		return int64(x.retentionMs)
	}
	return 0
}

// PacketBytes returns a namespace's limit for a packet's content, or 0 if it has none of its own. known
// is false if the partition does not have the namespace. It waits for Apply as RetentionMs does.
func (s *State) PacketBytes(id namespace.ID) (limit uint64, known bool) {
	if x := s.limitsOf(id); x != nil {
		return x.packetBytes, true
	}
	return 0, false
}

// IsFullOfExtended is [repository.View.IsFullOfExtended] after a recent entry, and does not wait for Apply.
func (s *State) IsFullOfExtended() bool { return s.limits.fullOfExtended.Load() }

// IsShortOfRetentionBytes is [repository.View.IsShortOfRetentionBytes], and does not wait for Apply.
func (s *State) IsShortOfRetentionBytes() bool { return s.limits.shortOfBytes.Load() }
