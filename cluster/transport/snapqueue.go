package transport

import (
	"fmt"
	"io"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// snapshotJob is a snapshot to send. done is called once.
type snapshotJob struct {
	group storage.RaftGroupID
	m     *pb.Message
	open  func() (*pb.Snapshot, error)
	body  func(io.Writer) error
	done  func(error)
}

// snapshotQueue holds the snapshots queued for one peer. They are sent one at a time.
type snapshotQueue struct {
	mu     sync.Mutex
	limit  int
	jobs   []snapshotJob
	err    error // set once closed
	wakeup chan struct{}
}

func newSnapshotQueue(limit int) *snapshotQueue {
	return &snapshotQueue{limit: limit, wakeup: make(chan struct{}, 1)}
}

// push queues j, or returns an error if the queue is full or closed.
func (q *snapshotQueue) push(j snapshotJob) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err != nil {
		return q.err
	}
	if len(q.jobs) >= q.limit {
		return fmt.Errorf("%w: %d snapshots are already queued", ErrBusy, len(q.jobs))
	}
	q.jobs = append(q.jobs, j)
	select {
	case q.wakeup <- struct{}{}:
	default:
	}
	return nil
}

func (q *snapshotQueue) pop() (snapshotJob, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) == 0 {
		return snapshotJob{}, false
	}
	j := q.jobs[0]
	q.jobs[0] = snapshotJob{}
	q.jobs = q.jobs[1:]
	return j, true
}

// close fails all queued and future jobs with err.
func (q *snapshotQueue) close(err error) {
	q.mu.Lock()
	jobs := q.jobs
	q.jobs, q.err = nil, err
	q.mu.Unlock()
	for _, j := range jobs {
		j.done(err)
	}
}
