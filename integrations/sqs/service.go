package sqs

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Config connects a Service to its node.
type Config struct {
	// API acts as the caller whose credentials are in a call's context. Its pulls must not create a missing group.
	API waystationv1.WaystationClient
	// Node acts with the node's own authority, in the namespace of a call's context.
	Node waystationv1.WaystationClient
	// ContentLimit returns the size of the largest content that a namespace accepts at this node. It must not block, and may be nil.
	ContentLimit func(namespace string) int
	Logger       *slog.Logger

	metrics *queueMetrics // may be nil
}

// Service carries out actions. It is safe for concurrent use.
type Service struct {
	cfg         Config
	lastCatchUp atomic.Pointer[catchUpOutcome]

	mu    sync.Mutex      // orders the start of a move task and Close
	life  context.Context // ends with Close
	stop  context.CancelFunc
	tasks sync.WaitGroup
}

// New returns a Service. Close must be called.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.lastCatchUp.Store(&catchUpOutcome{})
	s.life, s.stop = context.WithCancel(context.Background())
	return s
}

// Close stops running move tasks, and waits until they have stopped.
func (s *Service) Close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.tasks.Wait()
}

// Call is an authenticated request.
type Call struct {
	Request     *awswire.Request
	Endpoint    string // scheme://host, as the client addresses this node
	Path        string // of the request's URL
	Region      string
	AccessKeyID string
	Sender      string // the key's name, or ""
	Namespace   string // the key's namespace, or ""
	TraceHeader string // the header X-Amzn-Trace-Id
}

// actionLimit limits an action with all its retries. It allows the longest poll, and is below the 30 s for which the
// Java SDK waits for an answer.
const actionLimit = 25 * time.Second

// Do carries out an action, and blocks for 25 s at most. The answer is a pointer to a struct, or nil. The error is an
// *awswire.Error.
func (s *Service) Do(ctx context.Context, c *Call) (answer any, err error) {
	o, cancel := (&op{Service: s, Call: c, ctx: ctx}).within(actionLimit)
	defer cancel()
	if answer, err = o.dispatch(); err != nil {
		return nil, o.awsError(err)
	}
	return answer, nil
}

// op is one action in progress.
type op struct {
	*Service
	*Call
	ctx   context.Context // has the caller's credentials, and names the namespace once op.enter has run
	space string          // that namespace
}

// within returns a copy of o whose calls end after the limit.
func (o *op) within(limit time.Duration) (*op, context.CancelFunc) {
	limited := *o
	ctx, cancel := context.WithTimeout(o.ctx, limit)
	limited.ctx = ctx
	return &limited, cancel
}

// detached returns a copy of o whose calls continue after the client has gone.
func (o *op) detached() *op {
	detached := *o
	detached.ctx = context.WithoutCancel(o.ctx)
	return &detached
}

func (o *op) dispatch() (any, error) {
	switch o.Request.Action {
	case "SendMessage":
		return run(o, o.sendMessage)
	case "SendMessageBatch":
		return run(o, o.sendMessageBatch)
	case "ReceiveMessage":
		return run(o, o.receiveMessage)
	case "DeleteMessage":
		return run(o, o.deleteMessage)
	case "DeleteMessageBatch":
		return run(o, o.deleteMessageBatch)
	case "ChangeMessageVisibility":
		return run(o, o.changeVisibility)
	case "ChangeMessageVisibilityBatch":
		return run(o, o.changeVisibilityBatch)
	case "CreateQueue":
		return run(o, o.createQueue)
	case "DeleteQueue":
		return run(o, o.deleteQueue)
	case "PurgeQueue":
		return run(o, o.purgeQueue)
	case "GetQueueUrl":
		return run(o, o.getQueueURL)
	case "ListQueues":
		return run(o, o.listQueues)
	case "ListDeadLetterSourceQueues":
		return run(o, o.listSourceQueues)
	case "GetQueueAttributes":
		return run(o, o.getAttributes)
	case "SetQueueAttributes":
		return run(o, o.setAttributes)
	case "TagQueue":
		return run(o, o.tagQueue)
	case "UntagQueue":
		return run(o, o.untagQueue)
	case "ListQueueTags":
		return run(o, o.listTags)
	case "AddPermission":
		return run(o, o.addPermission)
	case "RemovePermission":
		return run(o, o.removePermission)
	case "StartMessageMoveTask":
		return run(o, o.startTask)
	case "CancelMessageMoveTask":
		return run(o, o.cancelTask)
	case "ListMessageMoveTasks":
		return run(o, o.listTasks)
	}
	return nil, o.invalidAction()
}

// run decodes the request's parameters, and passes them to the action.
func run[T any](o *op, action func(*T) (any, error)) (any, error) {
	in := new(T)
	if err := o.Request.Decode(in); err != nil {
		return nil, err
	}
	return action(in)
}
