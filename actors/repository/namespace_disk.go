package repository

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Limits.DiskBytes applies to a namespace's bytes in all partitions together. A partition knows its
// own bytes exactly. Its leader learns the sum of the others and proposes it as a command, so that
// Apply decides alike on every replica. An equal share for each partition would need no exchange, but a
// namespace with one repository could then use only that share.

// storedBytes returns how many bytes of this partition count towards Limits.DiskBytes.
func (ns *namespaceState) storedBytes() uint64 { return ns.Counts.Bytes + ns.Usage.Dead }

func (ns *namespaceState) hasDiskLimit() bool { return ns.limits.DiskBytes != 0 && !ns.isDropped() }

func (x *namespaceIndex) indexDiskLimit(ns *namespaceState) {
	if ns.indexed.limited == ns.hasDiskLimit() {
		return
	}
	at, _ := slices.BinarySearch(x.limited, ns.Cfg.ID)
	if ns.indexed.limited = ns.hasDiskLimit(); ns.indexed.limited {
		x.limited = slices.Insert(x.limited, at, ns.Cfg.ID)
	} else {
		x.limited = slices.Delete(x.limited, at, at+1)
	}
}

// hasRoomFor reports whether a packet fits into Limits.DiskBytes once the spare bytes are evicted. The argument freed
// is the number of bytes that a full backlog is about to evict; the spare bytes, if counted, already include them. An
// empty namespace accepts any packet, because otherwise a packet larger than the limit would be refused on every retry.
func (ns *namespaceState) hasRoomFor(bytes int, freed uint64) bool {
	if ns.limits.DiskBytes == 0 {
		return true
	}
	used := ns.storedBytes() - ns.spare() + ns.Usage.Elsewhere
	return used == 0 || used+uint64(bytes) <= ns.limits.DiskBytes+freed-min(freed, ns.spare())
}

// countDeadBytes adds delta to record.DiskUsage.Dead of a repository's namespace.
func (m *Machine) countDeadBytes(repo string, delta int64) {
	if ns := m.findNamespace(namespace.Of(repo)); ns != nil && (ns.Cfg.Version > 0 || m.levelInstantMarks()) {
		ns.Usage.Dead = uint64(max(int64(ns.Usage.Dead)+delta, 0))
		m.touchNamespace(ns)
	}
}

// AddNamespaceUsage adds a command that reports a namespace's stored bytes in all other partitions. Apply ignores
// a namespace without Limits.DiskBytes. The command requires [LevelManaged].
func (e *EntryBuilder) AddNamespaceUsage(id namespace.ID, elsewhere uint64) {
	e.addNumbers(cmdNamespaceUsage, uint64(id), elsewhere)
}

func (m *Machine) applyNamespaceUsage(body []byte) error {
	d := decode.New(body)
	id, elsewhere := namespace.ID(d.Uvarint()), d.Uvarint()
	if d.Err() != nil {
		return fmt.Errorf("decode usage of a namespace: %w", d.Err())
	}
	if ns := m.namespace(id); ns != nil && ns.limits.DiskBytes != 0 {
		ns.Usage.Elsewhere = elsewhere
		m.touchNamespace(ns)
	}
	return nil
}

// From LevelInstantMarks on, unclaimed packets are evicted to keep a namespace within Limits.DiskBytes. Apply
// cannot evict them when a new packet arrives, because they may be in any repository of any partition. Instead,
// the disk limit check ignores their bytes, which are called spare bytes. When the namespace exceeds its limit,
// the leaders propose reclaim commands (node/internal/admin/disklimit).
//
// The count of spare bytes is an upper bound, because an exact count would have to visit every repository for each
// new group or seek. The count grows with each packet that is kept or that no group takes. It shrinks when such
// packets are deleted, or when a search through all repositories has not found them.

// spare returns the number of evictable bytes, which do not count against the disk limit when a packet arrives.
func (ns *namespaceState) spare() uint64 { return min(ns.Usage.Spare.Count, ns.Counts.Bytes) }

// countsSpare reports whether a namespace can have spare bytes. Without groups it has none, because all packets wait for the first group.
func (m *Machine) countsSpare(ns *namespaceState) bool {
	return ns.limits.DiskBytes != 0 && len(ns.groups) > 0 && m.levelInstantMarks()
}

// addSpare counts a stored packet that has become unclaimed.
func (m *Machine) addSpare(ns *namespaceState, bytes uint32) {
	if m.countsSpare(ns) {
		s := &ns.Usage.Spare
		s.Count += uint64(bytes)
		m.subtractSpare(ns, s.Count-ns.spare()) // cap the count at the namespace's stored bytes
	}
}

// subtractSpare lowers the count of spare bytes after unclaimed packets were deleted.
func (m *Machine) subtractSpare(ns *namespaceState, bytes uint64) {
	if s := &ns.Usage.Spare; s.Count > 0 {
		s.Count, s.Unfound = s.Count-min(s.Count, bytes), s.Unfound-min(s.Unfound, bytes)
		m.touchNamespace(ns)
	}
}

// presumeSpare counts all stored bytes as spare, unless no packet can be unclaimed. It is called when
// counting begins: at a new limit, at the first group, and at the rise to LevelInstantMarks.
func (m *Machine) presumeSpare(ns *namespaceState) {
	if ns == nil || !m.countsSpare(ns) {
		return
	}
	_, anyKept := m.oldestKeptMs[ns.Cfg.ID]
	for _, g := range ns.unfilteredGroups() {
		if g.Cfg.Start == StartEarliest && !anyKept {
			return
		}
	}
	ns.Usage.Spare = record.SpareBytes{Count: ns.Counts.Bytes}
	m.touchNamespace(ns)
}

// AddReclaim adds a command that evicts a namespace's unclaimed packets until the given number of bytes is freed.
// The last argument roughly limits how many packets and repositories are examined. Results.Reclaimed reports the
// freed bytes. The command requires [LevelInstantMarks].
func (e *EntryBuilder) AddReclaim(id namespace.ID, bytes uint64, limit uint32) {
	e.addNumbers(cmdReclaim, uint64(id), bytes, uint64(limit))
}

// applyReclaim evicts kept packets first, in the order of their settlement, because they have already been
// processed. Packets that no group has taken are evicted afterwards.
func (m *Machine) applyReclaim(body []byte) error {
	d := decode.New(body)
	ns, wanted, limit := m.namespace(namespace.ID(d.Uvarint())), d.Uvarint(), max(readLimit(&d), 1)
	if d.Err() != nil {
		return fmt.Errorf("decode reclaim: %w", d.Err())
	}
	if ns == nil || ns.spare() == 0 || wanted == 0 {
		return nil
	}
	res, before := &m.eff.Results, *ns.Counts
	work := res.WorkDone
	err := m.dropKept(ns.Cfg.ID, m.logTimeMs, wanted, limit)
	if freed, left := before.Bytes-ns.Counts.Bytes, limit-(res.WorkDone-work); err == nil && freed < wanted && left > 0 {
		err = m.evictUntaken(ns, wanted-freed, left)
	}
	res.Reclaimed += int64(before.Bytes - ns.Counts.Bytes)
	res.Evicted += int(before.Packets() - ns.Counts.Packets())
	return err
}

// evictUntaken continues the search for unclaimed packets through the namespace's repositories, in name
// order. It moves to the next repository only when the current repository has no unclaimed packets left.
func (m *Machine) evictUntaken(ns *namespaceState, wanted uint64, limit int) error {
	s := &ns.Usage.Spare
	if s.Searched == "" {
		s.Unfound = s.Count
	}
	if len(ns.selection.walking) > 0 {
		s.Unfound = 0 // the search must not lower the count, because it can miss packets during a walk
	}
	m.touchNamespace(ns)
	if err := m.storeTouched(); err != nil { // the scan must see the repositories that this entry has added
		return err
	}
	names, err := m.repoNames(ns.Cfg.ID, []byte(s.Searched), limit)
	if err != nil {
		return err
	}
	for _, escaped := range names {
		name, _, _ := record.SplitRepo(escaped)
		e, err := m.evictFrom(ns, name, wanted, limit)
		if err != nil || e.allowed == 0 || e.freed.bytes >= wanted {
			return err
		}
		if s.Searched, wanted, limit = string(escaped), wanted-e.freed.bytes, e.allowed-1; limit == 0 {
			return nil
		}
	}
	*s = record.SpareBytes{Count: s.Count - s.Unfound}
	return nil
}

// evictFrom evicts a repository's oldest unclaimed packets until it has freed the requested number of bytes.
func (m *Machine) evictFrom(ns *namespaceState, name []byte, wanted uint64, limit int) (*eviction, error) {
	r, err := m.loadRepo(name)
	if err != nil {
		return nil, err
	}
	e := m.newEviction(ns, r)
	e.allowed = limit
	for found := true; found && e.freed.bytes < wanted; {
		if found, err = e.chooseOldest(); err != nil {
			return nil, err
		}
	}
	return e, m.evict(e, ns)
}
