package sqs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/cadence"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// A task reports its progress every reportEvery. Without progress it reports every heartbeatEvery, to show that its node runs.
	reportEvery    = time.Second
	heartbeatEvery = 10 * time.Second
	// taskBatch is the most messages that a task moves at once.
	taskBatch = 100
	// asideFor is how long a task hides a message that has arrived after its start, so that its pulls reach the older messages.
	asideFor = 5 * time.Second
)

var (
	errNoSource  = awswire.Errorf("CouldNotDetermineMessageSource", "") // the code is shown as a task's FailureReason
	errTakenOver = errors.New("another node has resumed the task")
)

// taskRun is a move task on the node that runs it. It moves messages with the rights of Config.API.
type taskRun struct {
	*task
	source        *queue
	reportedMoved int64
}

// launch runs a stored task in the background. A node that stops leaves the task to be resumed.
func (o *op) launch(source *queue, t *task) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.life.Err() != nil {
		return
	}
	background, call := o.detached(), *o.Call
	call.Request = &awswire.Request{Action: o.Request.Action} // frees the request's body
	background.Call = &call
	o.tasks.Go(func() {
		var cancel context.CancelFunc
		background.ctx, cancel = context.WithCancel(background.ctx)
		defer cancel()
		defer context.AfterFunc(o.life, cancel)()
		(&taskRun{task: t, source: source}).run(background)
	})
}

// run takes steps until the task ends. The rate counts what a step has moved, because a pull returns only ten messages of a message group.
func (r *taskRun) run(o *op) {
	batch := min(taskBatch, cmp.Or(r.Rate, taskBatch))
	idle := cadence.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	var err error
	for next := time.Now().Add(r.timeFor(int64(batch))); err == nil && r.Status == running; {
		cadence.Sleep(o.ctx, time.Until(next))
		began, before := time.Now(), r.Moved
		if err = r.step(o, batch); hasCode(err, codeExhausted) { // a limit, or a full destination, slows the task down
			err = cadence.Wait(o.ctx, time.Second)
		}
		if r.Moved > before {
			next = began.Add(r.timeFor(r.Moved - before))
			idle.Reset()
		} else {
			next = began.Add(idle.Next())
		}
		if err == nil && r.Status == running {
			err = r.report(o)
		}
	}
	r.finish(o, err)
}

// timeFor returns how long so many messages take at the task's rate.
func (r *taskRun) timeFor(messages int64) time.Duration {
	if r.Rate == 0 {
		return 0
	}
	return time.Duration(messages) * time.Second / time.Duration(r.Rate)
}

// step moves the next messages, or ends the task by changing its status.
func (r *taskRun) step(o *op, batch int) error {
	o, cancel := o.within(actionLimit)
	defer cancel()
	switch stored, err := r.stored(o); {
	case err != nil:
		return err
	case stored.Status == cancelling:
		r.Status = cancelled
		return nil
	}
	list, err := r.pull(o, batch)
	if err == nil && len(list) > 0 {
		err = r.moveAll(o, list)
	}
	if err != nil || len(list) > 0 && r.Moved < r.ToMove { // counting is expensive, and the end is not near
		return err
	}
	return r.completeIfNoneIsLeft(o)
}

// pull returns messages that are older than the task, and sets the others aside. A failing receiver returns messages to the source
// while the task runs, and they must not go round in a circle.
func (r *taskRun) pull(o *op, most int) (older []*waystationv1.Delivery, err error) {
	pull := &waystationv1.PullRequest{Group: r.source.name, Max: uint32(most), WaitMs: 1000, LeaseMs: uint32(2 * actionLimit.Milliseconds())}
	answer, err := call(o, o.cfg.API.Pull, pull)
	var newer []*waystationv1.Delivery
	for _, d := range answer.GetDeliveries() {
		if r.isNewer(d.GetAcceptedAt()) {
			newer = append(newer, d)
		} else {
			older = append(older, d)
		}
	}
	o, cancel := o.detached().within(releaseLimit)
	defer cancel()
	o.settle(o.cfg.Node, r.source, firstOfLeases(newer), waystationv1.Outcome_RETRY, setAside) // if this fails, they return when their leases end
	return older, err
}

// setAside hides a message from the move task for a while, and counts no receive.
func setAside(s *waystationv1.Settlement) {
	s.Error, s.RetryAfterMs, s.Uncharged, s.Started = "it has arrived after the start of a move task", uint32(asideFor.Milliseconds()), true, new(false)
}

// stored returns the task as the source queue has it. It fails if that queue was deleted, or if the task has another runner.
func (r *taskRun) stored(o *op) (*task, error) {
	q, err := o.resolve(o.cfg.Node, r.source.name, recent)
	if err != nil {
		return nil, err
	}
	switch t := q.task(r.ID); {
	case t == nil:
		return nil, errNoQueue
	case t.Runner != r.Runner:
		return nil, errTakenOver
	default:
		return t, nil
	}
}

// completeIfNoneIsLeft ends the task if the source has no message from before the task's start. An empty pull does not show that,
// because a message may be hidden, or its partition may have no leader.
func (r *taskRun) completeIfNoneIsLeft(o *op) error {
	n, err := o.count(r.source)
	if oldest := n.GetOldestAcceptedAt(); err == nil && !n.GetCounting() && (oldest == nil || r.isNewer(oldest)) {
		r.Status = completed
	}
	return err
}

func (r *taskRun) isNewer(accepted *timestamppb.Timestamp) bool {
	return accepted.AsTime().UnixMilli() > r.Started
}

// moveAll moves the messages that have a destination, and returns an error if one has none. Such a message stops its message group.
func (r *taskRun) moveAll(o *op, list []*waystationv1.Delivery) (failure error) {
	var moving, skipped []*waystationv1.Delivery
	var copies []*publication
	destinations, stopped := map[string]*queue{}, map[string]bool{}
	for _, d := range list {
		name, repo := cmp.Or(r.Destination, d.GetPacket().GetMetadata()[metaSource]), d.GetPacket().GetRepoId()
		to, known := destinations[name]
		if !known {
			var err error
			to, err = r.destination(o, name)
			destinations[name], failure = to, cmp.Or(failure, err)
		}
		if stopped[repo] = stopped[repo] || to == nil; stopped[repo] {
			skipped = append(skipped, d)
		} else {
			moving, copies = append(moving, d), append(copies, &publication{packet: copyOf(d, r.source, to), to: to})
		}
	}
	left, unsettled, err := o.move(o.cfg.API, r.source, moving, copies)
	r.Moved += int64(len(moving) - len(left))
	o.release(r.source, append(left, skipped...))
	return cmp.Or(failure, err, cmp.Or(unsettled...))
}

// destination returns the queue for a message. A native sender can write any metadata, so a name from there must belong
// to a queue that uses the task's source as its dead-letter queue.
func (r *taskRun) destination(o *op, name string) (*queue, error) {
	to, err := o.resolve(o.cfg.API, name, recent)
	if name == "" || err == nil && r.Destination == "" && !isSourceOf(r.source)(to) {
		return nil, errNoSource
	}
	return to, err
}

// report stores the task's progress if that is due. It uses the node's authority, so that the audit has only the task's start.
func (r *taskRun) report(o *op) error {
	if silent := time.Since(time.UnixMilli(r.Reported)); silent < reportEvery || silent < heartbeatEvery && r.Moved == r.reportedMoved {
		return nil
	}
	r.reportedMoved = r.Moved
	return r.store(o, actionLimit)
}

func (r *taskRun) store(o *op, limit time.Duration) error {
	o, cancel := o.within(limit)
	defer cancel()
	_, err := r.stored(o) // a new queue of the same name must not get the label
	if err == nil {
		_, err = o.update(o.cfg.Node, r.source, r.change())
	}
	return err
}

// finish stores the task's outcome. Only a refusal makes the task fail. If the node stops, the cluster does not answer, or the
// outcome cannot be stored, the task stays active and is resumed.
func (r *taskRun) finish(o *op, cause error) {
	if errors.Is(cause, errTakenOver) {
		return
	}
	if cause != nil && o.life.Err() == nil && o.awsError(cause).Code != awswire.ServiceUnavailable {
		r.Status, r.Reason = failed, o.awsError(cause).QueryCode()
		o.cfg.Logger.Warn("a move task of SQS has failed", slog.String("queue", r.source.name), slog.String("namespace", o.space), slog.Any("error", cause))
	}
	if err := r.store(o.detached(), releaseLimit); err != nil && !hasCode(err, codeNotFound) {
		o.cfg.Logger.Warn("the state of a move task of SQS was not stored", slog.String("queue", r.source.name), slog.Any("error", err))
	}
}
