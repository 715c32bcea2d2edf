package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// View is the part of a [Machine] that reads: the partition's state, its caches, and the queries. It
// has no [Effects], so neither its methods nor its callers can write. Everything that it caches can be
// read again from the state. It is not safe for concurrent use, because queries fill the caches.
type View struct {
	keys  record.Keys
	state Reader

	// The Machine also reads through the View while it writes. These fields support such reads.
	pending    *overlay                   // the writes so far; nil in a query
	applying   bool                       // true if the pending writes belong to an entry, false for a spill
	foundStart func(*group, *repo, *lane) // called when initCursorsAtTime has found a lane's start, except in a query

	cfg               Config
	groupSlots        []groupSlot // the groups of all namespaces, sorted by id
	deletedGroups     []*group    // their records are still being removed; oldest first
	defaultNamespace  namespaceState
	namespaces        namespaceCache    // all others
	droppedNamespaces []*namespaceState // their records are still being removed; oldest first
	overview          namespaceIndex
	deadLetters       uint64                      // of all groups, at the end of the last entry
	deadByGroup       map[GroupID]heldDeadLetters // the parts of deadLetters that are not 0
	filteredArrivals  map[GroupID]uint64          // the counts for GroupFlow.Arrived; they are not stored, so Apply must not depend on them
	settingsIndex     uint64
	takersBound       takersBound
	fences            map[string]record.Fence
	fencesByAge       []fenceByAge  // oldest first
	buckets           []dedupBucket // of the default namespace; oldest first
	sharedBuckets     []dedupBucket // of all other namespaces; sorted by id
	stats             record.Stats
	logTimeMs         int64
	applied           uint64
	spilled           uint64
	carry             record.IDCarry
	lastErase         uint64
	erasedIDs         record.ErasedIDs
	forgotten         uint64 // the number of unordered repositories deleted since the Machine was loaded
	forgottenSeq      uint64 // an upper bound on the sequences of deleted unordered repositories
	spillSurvey       spillSurvey
	laggards          laggardHints
	suspects          map[GroupID][]suspect
	repos             *repoCache
	repoFilter        keyFilter // of the repositories that have a record
	lastProducer      string    // the last producer name, reused to avoid allocations

	maxFilterBytes int // see Options

	// oldestKeptMs holds the first time in each namespace's index of kept packets, if that is not empty.
	oldestKeptMs map[namespace.ID]int64
	// keptQueue holds the same namespaces by the time at which that packet is due, the first one first.
	keptQueue []retentionDue

	// Reused buffers:
	scratchRuns    runCache // for an iteration that cannot use a lane's run cache
	scratchOwner   runOwner
	listsLane      bool // true during LanePackets, which may reuse scratchRuns
	readAheadNames []string
	probedRun      record.Run // for probeRun
	peekedRepo     repo
	lastSpilledRun spilledRun
	lower, upper   []byte
}

// Viewer provides access to a View. Its method calls f with the View, and returns f's error.
type Viewer interface {
	View(f func(m *View) error) error
}

// Read calls a function with a Viewer's View, and returns the result. Use it for reads that cannot fail.
func Read[T any](v Viewer, read func(m *View) T) (x T) {
	_ = v.View(func(m *View) error { x = read(m); return nil })
	return x
}
