package replica

import "github.com/waystation/waystation/storage"

// SnapshotProgress describes one of Jobs.Snapshots until its result is reported. The caller that
// sends the snapshots fills it in.
type SnapshotProgress struct {
	To storage.ReplicaID
	// Sending is false while the snapshot waits: for the sender's or the receiver's other snapshots,
	// or for the back-off after a failure.
	Sending bool
	// Delegate is the replica that sends the snapshot on the leader's behalf, or 0. The leader does not know how many bytes a delegate has sent.
	Delegate storage.ReplicaID
	// SentBytes counts up to about TotalBytes, which is an estimate, and 0 if there is none.
	SentBytes, TotalBytes int64
	// LastErr is why the previous attempt failed, or nil.
	LastErr error
}
