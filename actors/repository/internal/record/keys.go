package record

import (
	"bytes"
	"encoding/binary"

	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Keys builds the keys of one partition in one buffer. So a key is valid only until the next one is
// built.
type Keys struct {
	Partition PartitionID
	// TimeFloors holds, for each table that is sorted by time, a time before which it is empty. Scans start there. 0 is always valid.
	TimeFloors   [TableCount]int64
	ParkingFloor ScanFloor // of the parking table
	buf          []byte
}

// Table returns the prefix of a table's keys.
func (k *Keys) Table(table byte) []byte {
	k.buf = append(k.buf[:0], byte(k.Partition>>8), byte(k.Partition), table)
	return k.buf
}

// keepKeyBuf keeps key's memory for the next key.
func (k *Keys) keepKeyBuf(key []byte) []byte { k.buf = key; return key }

// timeKey starts a key of a time index, and lowers the index's floor to at. Scans for due records
// start at the floor to skip tombstones.
func (k *Keys) timeKey(table byte, at int64) []byte {
	k.TimeFloors[table] = min(k.TimeFloors[table], at)
	return AppendU64(k.Table(table), uint64(at))
}

// Cancelled returns the key of a Cancellation.
func (k *Keys) Cancelled(repo string, seq Seq) []byte {
	return k.keepKeyBuf(AppendU64(AppendRepo(k.Table(TableCancelled), repo), uint64(seq)))
}

// Recheck returns the key of a task that checks, at the given log time, whether records can be deleted. If seq is 0, the task covers the
// ids of the repository's waiting packets. Otherwise it covers the record of that packet's cancellation.
func (k *Keys) Recheck(at int64, repo string, seq Seq) []byte {
	return k.keepKeyBuf(AppendU64(AppendRepo(k.timeKey(TableRecheck, at), repo), uint64(seq)))
}

// SharedBucket returns the key of a bucket of ids and results that the non-default namespaces share.
func (k *Keys) SharedBucket(id uint32) []byte {
	return k.keepKeyBuf(AppendU32(k.Table(TableSharedBucket), id))
}

// Kept returns the key of a range of settled packets that are still stored.
func (k *Keys) Kept(x *KeptRange) []byte { return k.keepKeyBuf(x.AppendKey(k.Table(TableKept))) }

// KeptAge returns the key prefix for a namespace and a settlement time, in the index of settled packets that are still stored.
func (k *Keys) KeptAge(id namespace.ID, at int64) []byte {
	return k.keepKeyBuf(AppendU64(AppendU32(k.Table(TableKeptAge), uint32(id)), uint64(at)))
}

// KeptSince returns the key of a range of settled packets in their index by settlement time.
func (k *Keys) KeptSince(x *KeptRange, at int64) []byte {
	return k.keepKeyBuf(x.AppendKey(k.KeptAge(namespace.Of(x.Repo), at)))
}

// Meta returns the key of one of the partition's own records.
func (k *Keys) Meta(kind byte) []byte { return k.keepKeyBuf(append(k.Table(TableMeta), kind)) }

// Group returns the key of a Group.
func (k *Keys) Group(g GroupID) []byte {
	return k.keepKeyBuf(AppendU32(k.Table(TableGroup), uint32(g)))
}

// Namespace returns the key of a Namespace.
func (k *Keys) Namespace(id namespace.ID) []byte {
	return k.keepKeyBuf(AppendU32(k.Table(TableNamespace), uint32(id)))
}

// Repo returns the key of a Repo.
func (k *Keys) Repo(repo string) []byte {
	return k.keepKeyBuf(AppendRepo(k.Table(TableRepo), repo))
}

// RepoBytes returns the key of a repository's record.
func (k *Keys) RepoBytes(repo []byte) []byte {
	return k.keepKeyBuf(AppendRepo(k.Table(TableRepo), repo))
}

// Fence returns the key of the record that holds a producer's minimum epoch.
func (k *Keys) Fence(p string) []byte {
	return k.keepKeyBuf(append(append(k.Table(TableMeta), MetaFence), p...))
}

// Manifest returns the key of the record that lists the packets of the raft entry at index i.
func (k *Keys) Manifest(i uint64) []byte {
	return k.keepKeyBuf(AppendU64(k.Table(TableManifest), i))
}

// Producer returns the key of a producer that has a separate record, outside its repository's record.
func (k *Keys) Producer(repo string, producer []byte) []byte {
	return k.keepKeyBuf(append(AppendRepo(k.Table(TableProducer), repo), producer...))
}

// Lane returns the key of a Lane.
func (k *Keys) Lane(g GroupID, repo string) []byte {
	return k.keepKeyBuf(k.laneKey(TableLane, g, repo))
}

// Run returns the key of a run, which ends with the run's last sequence. One seek then finds the run that
// holds a sequence, or else the next run.
func (k *Keys) Run(repo string, r Priority, last Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(AppendRepo(k.Table(TableRun), repo), byte(r)), uint64(last)))
}

// IDBucket returns the prefix of a bucket's ids.
func (k *Keys) IDBucket(bucket uint32) []byte {
	return k.keepKeyBuf(AppendU32(k.Table(TableID), bucket))
}

// ID returns the key of a packet id.
func (k *Keys) ID(bucket uint32, repo string, id []byte) []byte {
	return k.keepKeyBuf(append(AppendRepo(AppendU32(k.Table(TableID), bucket), repo), id...))
}

// FinishedBucket returns the prefix of a bucket's Finished records.
func (k *Keys) FinishedBucket(bucket uint32) []byte {
	return k.keepKeyBuf(AppendU32(k.Table(TableFinished), bucket))
}

// Finished returns the key of a Finished record. The name starts at IDHashOffset.
func (k *Keys) Finished(bucket uint32, repo string) []byte {
	return k.keepKeyBuf(AppendRepo(k.FinishedBucket(bucket), repo))
}

// Ready returns the key of a lane in the ready index.
func (k *Keys) Ready(g GroupID, r Priority, ready int64, repo string) []byte {
	return k.keepKeyBuf(AppendRepo(AppendU64(append(AppendU32(k.Table(TableReady), uint32(g)), byte(r)), uint64(ready)), repo))
}

// Lease returns the key of an open lease.
func (k *Keys) Lease(g GroupID, repo string) []byte {
	return k.keepKeyBuf(k.laneKey(TableLease, g, repo))
}

// Dead returns the key of a dead letter.
func (k *Keys) Dead(g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(k.laneKey(TableDead, g, repo), uint64(s)))
}

// Deadline returns the key of a packet in the index of deadlines.
func (k *Keys) Deadline(at int64, repo string, r Priority, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(AppendRepo(k.timeKey(TableDeadline, at), repo), byte(r)), uint64(s)))
}

// Age returns the key of the n-th record that an entry adds to the index of packets by age.
func (k *Keys) Age(at int64, index uint64, n uint32) []byte {
	return k.keepKeyBuf(AppendU32(AppendU64(k.timeKey(TableAge, at), index), n))
}

// DeadAge returns the key of a dead letter in the index by age.
func (k *Keys) DeadAge(at int64, g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(AppendRepo(AppendU32(k.timeKey(TableDeadAge, at), uint32(g)), repo), uint64(s)))
}

// IdleProducer returns the key of a producer in the index by last use.
func (k *Keys) IdleProducer(at int64, repo string, producer []byte) []byte {
	return k.keepKeyBuf(append(AppendRepo(k.timeKey(TableIdleProducer, at), repo), producer...))
}

// Spill returns the key of payloads that were copied from the log into the state.
func (k *Keys) Spill(index uint64, base uint32, kind byte) []byte {
	return k.keepKeyBuf(append(AppendU32(AppendU64(k.Table(TableSpill), index), base), kind))
}

// ResultBucket returns the prefix of a bucket's results.
func (k *Keys) ResultBucket(bucket uint32) []byte {
	return k.keepKeyBuf(AppendU32(k.Table(TableResult), bucket))
}

// Result returns the key of an Outcome.
func (k *Keys) Result(bucket uint32, g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(AppendRepo(AppendU32(AppendU32(k.Table(TableResult), bucket), uint32(g)), repo), uint64(s)))
}

// Payload returns the key of a reference to a payload. The key starts with the payload's location, so that
// one seek finds all referenced payloads of an entry, or all references to one payload.
func (k *Keys) Payload(ref *Ref, owner byte, g GroupID, repo string, s Seq) []byte {
	key := append(AppendU32(AppendU64(k.Table(TablePayload), ref.Index), ref.Offset), owner)
	return k.keepKeyBuf(AppendU64(AppendRepo(AppendU32(key, uint32(g)), repo), uint64(s)))
}

// Redriven returns the key of a Redriven packet.
func (k *Keys) Redriven(g GroupID, repo string, r Priority, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(k.laneKey(TableRedriven, g, repo), byte(r)), uint64(s)))
}

// Parking returns the key of the task that parks a lane. It also makes sure that the next scan for such tasks starts at or before that key.
func (k *Keys) Parking(g GroupID, repo string) []byte {
	key := k.laneKey(TableParking, g, repo)
	k.ParkingFloor.NoteWrite(key)
	return k.keepKeyBuf(key)
}

// GroupPrefix returns the prefix of a group's keys in a table that is sorted by group. The result is newly allocated.
func (k *Keys) GroupPrefix(table byte, g GroupID) []byte {
	return bytes.Clone(AppendU32(k.Table(table), uint32(g)))
}

// PayloadPrefix returns the key prefix of all references to a payload. The result is newly allocated.
func (k *Keys) PayloadPrefix(ref *Ref) []byte {
	return bytes.Clone(AppendU32(AppendU64(k.Table(TablePayload), ref.Index), ref.Offset))
}

// NamespaceAge returns a key in a namespace's index of packets by age, or a key prefix if suffix is incomplete.
func (k *Keys) NamespaceAge(id namespace.ID, suffix []byte) []byte {
	return k.keepKeyBuf(append(AppendU32(k.Table(TableNamespaceAge), uint32(id)), suffix...))
}

// AgeOrder converts a key in a namespace's index of packets by age to the matching key in the index across all namespaces.
func (k *Keys) AgeOrder(key []byte) []byte {
	suffix := key[len(key)-AgeSuffixLen:]
	return k.keepKeyBuf(append(k.timeKey(TableAgeOrder, int64(binary.BigEndian.Uint64(suffix))), suffix[8:]...))
}

// ScheduleTime returns the key of a schedule's ScheduleTime record.
func (k *Keys) ScheduleTime(id uint64) []byte {
	return k.keepKeyBuf(AppendU64(k.Table(TableScheduleTime), id))
}

// Taken returns the key that queues a packet for a group that filters by kind. The repository comes first, so a namespace is one key range.
func (k *Keys) Taken(g GroupID, repo string, r Priority, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(AppendU32(AppendRepo(k.Table(TableTaken), repo), uint32(g)), byte(r)), uint64(s)))
}

// WaitingID returns the key under which an id is remembered outside the dedup buckets, for example while its packet waits.
func (k *Keys) WaitingID(repo string, id []byte) []byte {
	return k.keepKeyBuf(append(AppendRepo(k.Table(TableWaitingID), repo), id...))
}

// laneKey starts a key of a table that is sorted by group and repository.
func (k *Keys) laneKey(table byte, g GroupID, repo string) []byte {
	return AppendRepo(AppendU32(k.Table(table), uint32(g)), repo)
}

// Gap returns a gap's key, which ends with its last sequence. One seek then finds the gap that holds a sequence, or else the next gap.
func (k *Keys) Gap(g GroupID, repo string, r Priority, last Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(k.laneKey(TableGap, g, repo), byte(r)), uint64(last)))
}

// Valued returns the key of the record that holds a waiting packet's NewestBy value.
func (k *Keys) Valued(g GroupID, repo string, r Priority, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(k.laneKey(TableNewest, g, repo), 'p', byte(r)), uint64(s)))
}

// Newest returns the key of the record that points to the lane's newest packet with the given NewestBy value.
func (k *Keys) Newest(g GroupID, repo string, hash ValueHash) []byte {
	return k.keepKeyBuf(append(append(k.laneKey(TableNewest, g, repo), 'v'), hash[:]...))
}

// Delayed returns the key that lists a packet by its NewestBy value until the packet is due.
func (k *Keys) Delayed(g GroupID, repo string, hash ValueHash, r Priority, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(append(append(k.laneKey(TableNewest, g, repo), 'd'), hash[:]...), byte(r)), uint64(s)))
}

// Due returns the key that lists a packet with a NewestBy value by the log time at which its delay ends.
func (k *Keys) Due(at int64, g GroupID, repo string, r Priority, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(AppendRepo(AppendU32(k.timeKey(TableDue, at), uint32(g)), repo), byte(r)), uint64(s)))
}

// OldestMetadata returns the key of a copy of packet s's metadata. The copy is delivered with the packet that supersedes s.
func (k *Keys) OldestMetadata(g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(append(k.laneKey(TableNewest, g, repo), 'm'), uint64(s)))
}

// Borrower returns the key of the record of what partition p has borrowed of a group's limits.
func (k *Keys) Borrower(g GroupID, p PartitionID) []byte {
	return k.keepKeyBuf(AppendU32(AppendU32(k.Table(TableBorrower), uint32(g)), uint32(p)))
}

// Tally returns the key of a Tally. The group is 0 for that of a shared limit.
func (k *Keys) Tally(g GroupID, name string) []byte {
	return k.keepKeyBuf(k.laneKey(TableTally, g, name))
}

// Output returns the key of an Output.
func (k *Keys) Output(g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(k.laneKey(TableOutput, g, repo), uint64(s)))
}

// OutputPage returns the key of a page of output.
func (k *Keys) OutputPage(g GroupID, repo string, s Seq, page uint32) []byte {
	return k.keepKeyBuf(AppendU32(AppendU64(k.laneKey(TableOutputPage, g, repo), uint64(s)), page))
}

// Expiry returns the key of an expiry check that housekeeping runs at the given log time. If the group and the
// sequence are 0, the check covers an unordered repository. The highest sequence stands for a Tally, and the one below
// it for a state. Any other check covers the packet's live output, or without a group the record of its timer.
func (k *Keys) Expiry(at int64, g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(AppendRepo(AppendU32(k.timeKey(TableExpiry, at), uint32(g)), repo), uint64(s)))
}

// Done returns the key of a DonePage.
func (k *Keys) Done(g GroupID, repo string, page Seq) []byte {
	return k.keepKeyBuf(AppendU64(k.laneKey(TableDone, g, repo), uint64(page)))
}

// Value returns the key of a packet's checkpoint, or of the repository's state if the sequence is 0.
func (k *Keys) Value(g GroupID, repo string, s Seq) []byte {
	return k.keepKeyBuf(AppendU64(k.laneKey(TableValue, g, repo), uint64(s)))
}

// Timer returns the key of a Timer. With an empty name, it is the prefix of a repository's timers.
func (k *Keys) Timer(repo string, name []byte) []byte {
	return k.keepKeyBuf(append(AppendRepo(k.Table(TableTimer), repo), name...))
}

// TimerTotals returns the key of the totals of a repository's pending timers.
func (k *Keys) TimerTotals(repo string) []byte {
	return k.keepKeyBuf(AppendRepo(k.Table(TableTimerTotals), repo))
}

// Send returns the key of a packet that waits in a SendQueue.
func (k *Keys) Send(source string, target []byte, number uint64) []byte {
	return k.keepKeyBuf(AppendU64(AppendRepo(AppendRepo(k.Table(TableSend), source), target), number))
}

// SendQueue returns the key of a SendQueue. With an empty target, it is the key of the source's SendTotals, and the prefix of its queues.
func (k *Keys) SendQueue(source string, target []byte) []byte {
	return k.keepKeyBuf(append(AppendRepo(k.Table(TableSendQueue), source), target...))
}

// Pending returns a key of TableTimerDue or TableSendDue. The name is that of the timer, or of the queue's target.
func (k *Keys) Pending(table byte, due Due, repo string, name []byte) []byte {
	key := AppendU32(AppendU64(k.timeKey(table, due.AtMs), due.Index), due.Number)
	return k.keepKeyBuf(append(AppendRepo(key, repo), name...))
}
