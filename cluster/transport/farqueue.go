package transport

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/storage"
)

const (
	// farQueueBytes limits the memory of a far queue. Beyond the limit, the queue stores only the indexes of entries.
	farQueueBytes = 8 << 20
	// runOverhead is the approximate size of an appendRun in memory, excluding its payloads.
	runOverhead = 256
	// repeatAfter is the minimum time before the same append is written again. While raft searches for the end of a replica's
	// log, it repeats its append after every heartbeat response. That happens several times in one long round trip.
	repeatAfter = time.Second
)

// farQueue holds the appends for a far peer. It never drops an append to save memory, because raft would
// then resend everything that is unacknowledged, over a link that is already too narrow. The replicas
// take turns, so that one busy partition does not delay the others. The outbox's lock guards it.
type farQueue struct {
	replicas map[replicaKey]*replicaAppends
	turns    fifo.Queue[*replicaAppends] // the replicas with queued appends, in the order of their turns
	bytes    int                         // the memory that the queued appends use
	unread   int                         // the number of runs whose entries are not in memory
}

// replicaAppends holds the appends that a far queue has for one replica.
type replicaAppends struct {
	runs    []appendRun
	hasTurn bool
	// written is the last non-empty append taken from the queue, and writtenAt is when it was taken.
	written   appendSpan
	writtenAt time.Duration
}

// appendSpan identifies an append by its leader's term and its range of entries, (index, last].
type appendSpan struct{ term, index, last uint64 }

// appendRun is one queued append message. If entryTerm is set, the entries are not in memory and must be read from
// the log. They then all have the term entryTerm, and appendRun.last is their highest index.
type appendRun struct {
	queuedMessage
	last, entryTerm uint64
}

func (r *appendRun) span() appendSpan { return appendSpan{r.m.GetTerm(), r.m.GetIndex(), r.last} }

// appendAfter returns a copy of m without entries. The index and term identify the entry that precedes the new append.
func appendAfter(m *pb.Message, index, term uint64) *pb.Message {
	return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, Commit: m.Commit, Index: &index, LogTerm: &term}
}

func (f *farQueue) push(it queuedMessage, now time.Duration) {
	q, run := f.appendsOf(it), appendRun{queuedMessage: it, last: it.m.GetIndex() + uint64(len(it.m.Entries))}
	if run.span() == q.written && now-q.writtenAt < repeatAfter {
		return
	}
	f.dropReplaced(q, it.m)
	switch tail := q.unreadTail(it.m.GetIndex()); {
	case tail != nil:
		tail.m.Commit = it.m.Commit
		f.pushIndexes(q, it)
	case len(it.m.Entries) > 0 && f.bytes >= farQueueBytes:
		f.pushIndexes(q, it)
	default:
		f.insert(q, len(q.runs), run)
	}
}

func (f *farQueue) appendsOf(it queuedMessage) *replicaAppends {
	key := replicaKey{it.group, storage.ReplicaID(it.m.GetTo())}
	q := f.replicas[key]
	if q == nil {
		if f.replicas == nil {
			f.replicas = map[replicaKey]*replicaAppends{}
		}
		q = new(replicaAppends)
		f.replicas[key] = q
	}
	return q
}

// dropReplaced removes the queued appends that m makes obsolete. This happens when raft resends from an earlier
// index, or has a new term or commit index.
func (f *farQueue) dropReplaced(q *replicaAppends, m *pb.Message) {
	for n := len(q.runs) - 1; n >= 0 && (q.runs[n].m.GetTerm() != m.GetTerm() || q.runs[n].m.GetIndex() >= m.GetIndex()); n-- {
		f.remove(q, n)
	}
}

// unreadTail returns the last queued append if it ends at the given index, and its entries have yet to be read from the log. Otherwise it
// returns nil.
func (q *replicaAppends) unreadTail(index uint64) *appendRun {
	if n := len(q.runs) - 1; n >= 0 && q.runs[n].entryTerm != 0 && q.runs[n].last == index {
		return &q.runs[n]
	}
	return nil
}

// pushIndexes queues an append, but keeps only the indexes of its entries. The entries are read from the log later.
func (f *farQueue) pushIndexes(q *replicaAppends, it queuedMessage) {
	index, term := it.m.GetIndex(), it.m.GetLogTerm()
	for _, e := range it.m.Entries {
		if tail := q.unreadTail(index); tail != nil && tail.entryTerm == e.GetTerm() {
			tail.last++
		} else {
			head := queuedMessage{group: it.group, m: appendAfter(it.m, index, term)}
			f.insert(q, len(q.runs), appendRun{head, index + 1, e.GetTerm()})
		}
		index, term = index+1, e.GetTerm()
	}
}

// take removes and returns the first queued append of the replica whose turn it is.
func (f *farQueue) take(now time.Duration) (run appendRun, ok bool) {
	if f.turns.Len() == 0 {
		return run, false
	}
	q := f.turns.Pop()
	run = f.remove(q, 0)
	if run.last > run.m.GetIndex() {
		q.written, q.writtenAt = run.span(), now
	}
	if q.hasTurn = len(q.runs) > 0; q.hasTurn {
		f.turns.Push(q)
	}
	return run, true
}

// putBack puts the unsent part of a run back at the front of its replica's queue.
func (f *farQueue) putBack(rest appendRun) { f.insert(f.appendsOf(rest.queuedMessage), 0, rest) }

// drain removes and returns all messages.
func (f *farQueue) drain() (dropped []queuedMessage) {
	for run, ok := f.take(0); ok; run, ok = f.take(0) {
		dropped = append(dropped, run.queuedMessage)
	}
	f.replicas = nil
	return dropped
}

func (f *farQueue) insert(q *replicaAppends, at int, run appendRun) {
	q.runs = slices.Insert(q.runs, at, run)
	f.count(run, 1)
	if !q.hasTurn {
		q.hasTurn = true
		f.turns.Push(q)
	}
}

func (f *farQueue) remove(q *replicaAppends, at int) appendRun {
	run := q.runs[at]
	q.runs = slices.Delete(q.runs, at, at+1)
	f.count(run, -1)
	return run
}

func (f *farQueue) count(run appendRun, sign int) {
	f.bytes += sign * (run.size + runOverhead)
	if run.entryTerm != 0 {
		f.unread += sign
	}
}
