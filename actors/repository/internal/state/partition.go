// Package state has a partition's cached repositories, lanes, groups and namespaces, and the reads that Apply
// and the queries share. Start with partition.go and reads.go.
//
// It cannot write to the store. Package repository changes the cached objects in place, and writes each change as
// an effect. Apply depends on these reads, so a change to their results needs a new feature level.
package state

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// Partition is one partition's state with its caches. Everything that it caches can be read again from the
// Reader. It is not safe for concurrent use, because reads fill the caches.
type Partition struct {
	Keys   record.Keys
	Reader Reader

	// These fields let Apply read the state in the middle of an entry, including the entry's own writes.
	Pending    *Overlay                   // the writes so far; nil in a query
	Applying   bool                       // true if the pending writes belong to an entry, false for a spill
	FoundStart func(*Group, *Repo, *Lane) // called when initCursorsAtTime has found a lane's start, except in a query

	Cfg               record.Config
	GroupSlots        []GroupSlot // the groups of all namespaces, sorted by id
	DeletedGroups     []*Group    // their records are still being removed; oldest first
	DefaultNamespace  Namespace
	Namespaces        NamespaceCache // all others
	DroppedNamespaces []*Namespace   // their records are still being removed; oldest first
	Overview          namespaceIndex
	DeadLetters       uint64                             // of all groups, at the end of the last entry
	DeadByGroup       map[record.GroupID]HeldDeadLetters // the dead letter count of each group that has dead letters
	FilteredArrivals  map[record.GroupID]uint64          // the counts for GroupFlow.Arrived; they are not stored, so Apply must not depend on them
	SettingsIndex     uint64
	TakersBound       TakersBound
	Fences            map[string]record.Fence
	FencesByAge       []FenceByAge  // oldest first
	Buckets           []DedupBucket // of the default namespace; oldest first
	SharedBuckets     []DedupBucket // of all other namespaces, and the timed ones; sorted by id
	Stats             record.Stats
	LogTimeMs         int64
	Applied           uint64
	Spilled           uint64
	Seal              record.Seal
	Carry             record.IDCarry
	LastErase         uint64
	ErasedIDs         record.ErasedIDs
	Forgotten         uint64 // the number of repositories forgotten since the Machine was loaded
	ForgottenSeq      uint64 // an upper bound on the sequences of forgotten repositories
	FinishedSeq       uint64 // the highest sequence of any repository that was finished
	UsesSends         uint64 // 1 once the partition has stored or accepted a send
	KeyEras           record.KeyEras
	SpillSurvey       SpillSurvey
	LastDetached      storage.DetachedRange // the range that the next detached entry may extend, or zero
	Released          ReleasedEntries
	laggards          laggardHints
	Suspects          map[record.GroupID][]Suspect
	UntakenSuspects   map[namespace.ID]bool // see SuspectUntaken; they are not stored, so Apply must not depend on them
	NearLimit         map[NearLimit]bool    // see NoteNearLimit; not stored either
	Untaken           PacketTotals          // those that must stay, as the leader has last counted them; not stored either
	Repos             *repoCache
	RepoFilter        KeyFilter // of the repositories that have a record
	lastProducer      string    // the last producer name, reused to avoid allocations

	MaxFilterBytes int // see repository.Options

	// OldestKeptMs holds the earliest time in each namespace's index of kept packets. Namespaces whose index is empty are omitted.
	OldestKeptMs map[namespace.ID]int64
	// KeptQueue holds the namespaces of OldestKeptMs, sorted by the time at which their oldest kept packet is due for deletion.
	KeptQueue []RetentionDue

	// Reused buffers:
	ScratchRuns    RunCache // for an iteration that cannot use a lane's run cache
	ScratchOwner   RunOwner
	ListsLane      bool // true during LanePackets, which may reuse ScratchRuns
	ReadAheadNames []string
	probedRun      record.Run // the buffer for the result of ProbeRun
	peekedRepo     Repo
	LastSpilledRun SpilledRun
	Lower, Upper   []byte
}

// Has reports whether all replicas of the partition follow a behaviour of package feature.
func (st *Partition) Has(behaviour uint64) bool { return st.Cfg.FeatureLevel >= behaviour }
