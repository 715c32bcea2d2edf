package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// FetchJob asks the caller to read entries that are no longer cached. The caller passes From, To
// and MaxBytes to LogReader.Entries, and the result to Replica.Fetched.
type FetchJob struct {
	// From is the first index to read, and To is one past the last.
	From, To, MaxBytes uint64
	// For is the replica that lacks the entries, or 0 if this replica is about to apply them. The
	// caller may drop a job when it gets a newer one for the same replica.
	For storage.ReplicaID
	// Paced means that no commit waits for the job, so the caller should let other disk work go
	// first. A job without Paced must not wait behind one with it.
	Paced bool
	// Far is true if the receiving replica has a long round trip or a narrow link; see Config.Window.
	Far bool
}

// fetch is one read of uncached entries. job is set while the read runs, and entries from then
// until raft takes them.
type fetch struct {
	job     *FetchJob
	entries []*pb.Entry
}

func (f *fetch) idle() bool { return f.job == nil && f.entries == nil }

// take returns the fetched entries before hi if they start at lo, and forgets all of them.
func (f *fetch) take(lo, hi uint64) []*pb.Entry {
	ents := f.entries
	f.entries = nil
	if len(ents) == 0 || ents[0].GetIndex() != lo {
		return nil
	}
	n := min(uint64(len(ents)), hi-lo)
	return ents[:n:n]
}

// uncached answers raft's request for the entries in [lo, hi), of which lo is only on disk. Raft
// asks for three reasons, and does not say for which:
//
//   - To apply them, only inside its Ready. It accepts an empty answer, and asks again in each
//     later Ready.
//   - To send them, only as the leader. It accepts an empty answer, and asks again when it next
//     hears from the other replica. See catchup.go.
//   - To look for configuration changes before it campaigns. An empty answer makes it panic.
func (r *Replica) uncached(lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	switch {
	case r.inReady:
		return r.entriesToApply(lo, hi, maxBytes), nil
	case r.rn.BasicStatus().RaftState == raft.StateLeader:
		return r.entriesToSend(lo, hi), nil
	}
	return r.log.entryTypes(lo, hi, maxBytes)
}

// applyFetchDivisor limits one fetch for apply to that fraction of Config.MaxApplyingBytes. Raft
// asks for more only after an apply job has ended, so this is also how much a replica that is
// behind queues in front of the other groups' entries.
const applyFetchDivisor = 4

// entriesToApply returns fetched entries from lo on, or starts their fetch and returns nil.
func (r *Replica) entriesToApply(lo, hi, maxBytes uint64) []*pb.Entry {
	f := &r.applyFetch
	ents := f.take(lo, hi)
	if ents == nil && f.job == nil {
		maxBytes = min(maxBytes, r.cfg.MaxApplyingBytes/applyFetchDivisor)
		r.startFetch(f, &FetchJob{From: lo, To: r.log.uncachedEnd(lo, hi), MaxBytes: maxBytes})
	}
	return ents
}

func (r *Replica) startFetch(f *fetch, job *FetchJob) {
	f.job = job
	r.fetchJobs = append(r.fetchJobs, job)
}

// Fetched reports the result of a fetch job and takes ownership of the entries. If it returns an
// error, the log cannot be read and the replica must stop.
//
// A job that is no longer needed is ignored, with its error: its entries may have been overwritten
// during the read, after a snapshot or a change of leader.
func (r *Replica) Fetched(job *FetchJob, entries []storage.Entry, err error) error {
	f := &r.applyFetch
	if c := r.catchUpOf(job.For); c != nil {
		f = &c.fetch
	}
	if f.job != job {
		return nil
	}
	f.job = nil
	err = r.log.readErr("read entry", job.From, err)
	switch {
	case err == nil:
		f.entries = RaftEntries(entries)
	case job.For == 0 || !errors.Is(err, raft.ErrCompacted): // after a truncation, raft sends a snapshot
		return fmt.Errorf("fetch entries from %d: %w", job.From, err)
	}
	return nil
}
