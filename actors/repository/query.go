package repository

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// RepoInfo describes a repository.
type RepoInfo struct {
	Head         Seq
	Backlog      uint64 // retained packets
	BacklogBytes uint64
	Counts       [Priorities]uint64
}

// RetainedPacket is one retained packet.
type RetainedPacket struct {
	Seq        Seq
	Priority   Priority
	Ref        Ref
	AcceptedMs int64
}

// Applied returns the index of the last applied entry.
func (m *View) Applied() uint64 { return m.applied }

// LogTime returns the partition's log time, in Unix milliseconds.
func (m *View) LogTime() int64 { return m.logTimeMs }

// Config returns the settings that Apply uses.
func (m *View) Config() Config { return m.cfg }

// Retained returns the number and total size of the partition's retained packets, in all namespaces.
func (m *View) Retained() (packets, bytes uint64) {
	return m.stats.Packets() + m.overview.packets, m.stats.Bytes + m.overview.bytes
}

// DeadLetterTotal returns the number of dead letters of all groups.
func (m *View) DeadLetterTotal() uint64 { return m.deadLetters }

// Position returns a producer's epoch and last accepted position in a repository.
func (m *View) Position(repo, producer []byte) (epoch, last uint64, known bool, err error) {
	defer m.repos.trim()
	p, err := m.peekProducer(repo, producer)
	switch f := m.fenceOf(namespace.Of(repo), producer); {
	case err != nil || p == nil || m.idleExpired(p.SeenMs, m.logTimeMs):
		return f.Epoch, 0, false, err
	case f.Epoch > p.Epoch:
		return f.Epoch, 0, true, nil // nothing was accepted in the fence's epoch yet
	}
	return p.Epoch, p.Last, true, nil
}

// peekProducer returns a producer, or nil. It avoids loading the repository into the cache if it
// can: with very many repositories, most are queried only once.
func (m *View) peekProducer(repo, name []byte) (*record.Producer, error) {
	r, hash, err := m.peekRepoInMemory(repo)
	if err != nil || r == nil && !m.repoFilter.mayContain(hash) {
		return nil, err
	}
	if r != nil {
		if p, ok := r.Producers.Get(name); ok {
			return p, nil
		}
	}
	if r, err = m.loadRepo(repo); err != nil {
		return nil, err
	}
	return m.findProducer(r, name)
}

// Receipt checks a resent position. It returns Duplicate with the packet's sequence, or the code
// with which Apply would refuse the packet, or OK if Apply must decide.
func (m *View) Receipt(repo, producer []byte, epoch, position uint64) (Seq, Code, error) {
	r, err := m.loadRepo(repo)
	if err != nil {
		return 0, OK, err
	}
	defer m.repos.trim()
	p, err := m.loadProducer(r, producer)
	if err != nil || p == nil {
		return 0, OK, err
	}
	res, decided := m.checkPosition(namespace.Of(repo), p, &commandPacket{producer: producer, epoch: epoch, position: position})
	if !decided || res.Code == Gap {
		return 0, OK, nil
	}
	return res.Seq, res.Code, nil
}

// FindID looks up a packet id. An id is found within the dedup window, and for as long as its packet waits. The
// last argument is the caller's current time: see [View.ResultOf].
func (m *View) FindID(repo, id []byte, now int64) (seq Seq, contentCRC uint32, found bool, err error) {
	defer m.repos.trim()
	x, found, err := m.findID(string(repo), id, max(now, m.logTimeMs))
	return x.Seq, x.CRC, found, err
}

// Repo describes a repository; ok is false if nothing was ever accepted for it.
func (m *View) Repo(repo []byte) (info RepoInfo, ok bool, err error) {
	r, err := m.loadRepo(repo)
	if err != nil {
		return info, false, err
	}
	defer m.repos.trim()
	info = RepoInfo{Head: r.LastSeq, Backlog: r.RetainedPackets(), BacklogBytes: r.Bytes}
	for i := range r.Priorities {
		info.Counts[i] = r.Priorities[i].Count
	}
	return info, r.LastSeq > 0, nil
}

// Packets appends at most limit retained packets, from the sequence from on, to dst. It merges all
// priorities in sequence order.
func (m *View) Packets(repo []byte, from Seq, limit int, dst []RetainedPacket) ([]RetainedPacket, error) {
	r, err := m.loadRepo(repo)
	if err != nil {
		return dst, err
	}
	defer m.repos.trim()
	start := len(dst)
	for priority := range Priority(Priorities) {
		list, err := m.listStored(r, priority, max(from, 1)-1, math.MaxUint64, limit)
		if err != nil {
			return dst, err
		}
		for i := range list {
			dst = append(dst, RetainedPacket{list[i].Info.Seq, priority, list[i].Ref, list[i].AcceptedMs})
		}
	}
	found := dst[start:]
	slices.SortFunc(found, func(a, b RetainedPacket) int { return cmp.Compare(a.Seq, b.Seq) })
	return dst[:start+min(len(found), limit)], nil
}

// MaintenanceDue says which maintenance commands have work to do.
type MaintenanceDue struct {
	Expire, Sweep, Housekeep, Park, Remove bool
	// Walk is true if [View.PlanWalk] has a step.
	Walk bool
	// DropKept is true if kept packets of the namespace KeptIn are due.
	DropKept bool
	KeptIn   namespace.ID
}

// Any reports whether any maintenance is due.
func (d MaintenanceDue) Any() bool { return d != MaintenanceDue{} }

// MaintenanceDue returns the maintenance that is due at the log time now.
func (m *View) MaintenanceDue(now int64) (due MaintenanceDue, err error) {
	first := func(table byte, until int64) (found bool) {
		if e := m.scanDue(m.state.Scan, table, until, func(_, _ []byte) bool { found = true; return false }); e != nil {
			err = e
		}
		return found
	}
	due.Remove = len(m.deletedGroups)+len(m.droppedNamespaces) > 0
	due.Walk = m.nextWalking(0) != nil
	due.KeptIn, due.DropKept = m.keptDue(now)
	due.Expire = first(record.TableDeadline, now)
	for g := range m.busyGroups() {
		if g.Cfg.TimeToLiveMs == 0 || due.Expire {
			continue
		}
		list, e := m.lanesPastGroupTTL(g, now, 1)
		if due.Expire = len(list) > 0; e != nil {
			err = e
		}
	}
	parking := bytes.Clone(m.keys.Table(record.TableParking))
	if e := m.keys.ParkingFloor.Scan(m.state.Scan, parking, parking, storage.PrefixEnd(parking), func(_, _ []byte) bool { due.Park = true; return false }); e != nil {
		err = e
	}
	due.Sweep = m.overRetentionBytes() || m.overview.retentionIsDue(now) ||
		first(record.TableAge, now-int64(m.defaultNamespace.limits.RetentionMs)) || first(record.TableDeadAge, now-int64(m.cfg.DeadRetentionMs))
	due.Housekeep = first(record.TableRecheck, now) || first(record.TableIdleProducer, now-int64(m.cfg.ProducerIdleMs)) || len(m.fencesByAge) > 0 && m.idleExpired(m.fencesByAge[0].atMs, now)
	due.Housekeep = due.Housekeep || m.anyBucketExpired(now) || m.levelCostly() && first(record.TableExpiry, now)
	if !due.Housekeep && m.levelInstantMarks() && err == nil {
		_, due.Housekeep, err = m.state.Get(m.keys.Meta(record.MetaNewRetention))
	}
	return due, err
}
