package access

import (
	"context"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

// questionInterval is the mean time between two questions to the leader. Each node multiplies it by the
// number of nodes.
const questionInterval = 100 * time.Millisecond

// questions asks meta's leader whether this node's view is current. A key that the node does not know may
// have been created a moment ago. All callers that wait share the next question, so that wrong keys
// cannot keep the leader busy.
type questions struct {
	mu   sync.Mutex
	next *question
	wake chan struct{} // capacity 1
}

type question struct {
	answered chan struct{}
	err      error
}

func newQuestions() *questions {
	return &questions{next: &question{answered: make(chan struct{})}, wake: make(chan struct{}, 1)}
}

// ask waits for the answer to a question that is asked after the call has begun.
func (q *questions) ask(ctx context.Context) error {
	q.mu.Lock()
	next := q.next
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
	select {
	case <-next.answered:
		return next.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (q *questions) run(ctx context.Context, c Cluster) {
	for {
		select {
		case <-q.wake:
		case <-ctx.Done():
			q.next.err = ctx.Err() // also the answer to all later callers; only run changes q.next
			close(q.next.answered)
			return
		}
		q.mu.Lock()
		current := q.next
		q.next = &question{answered: make(chan struct{})}
		q.mu.Unlock()
		current.err = c.Confirm(ctx)
		close(current.answered)
		sleep(ctx, questionInterval*time.Duration(max(c.Size(), 1)))
	}
}

// CatchUp waits until this node knows all that meta had stored when the call began. It shares the questions
// about unknown keys. The error is a *refuse.Refusal.
func (c *Caller) CatchUp(ctx context.Context) error {
	if !c.gate.running.Load() || c.gate.questions.ask(ctx) != nil {
		return errBehind
	}
	return nil
}

var errBehind = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: time.Second,
	Message: "this node may not know the latest changes, and cannot reach the leader of the meta group; send again",
}

// sleep waits for d, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
