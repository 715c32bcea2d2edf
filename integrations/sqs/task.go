package sqs

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A move task is stored in a label of its source queue, so that every node can list it. After the start, only the node
// that runs or resumes the task writes that label. A cancellation has a label of its own, so the two writes cannot undo each other.
const (
	taskPrefix  = labelPrefix + "task."  // followed by the task's id
	cancelLabel = labelPrefix + "cancel" // has the id of the task that was cancelled last
	keptTasks   = 10
	// taskSilence is the time without a report after which a task without a Runner counts as failed.
	taskSilence = time.Minute
)

// The states of a task.
const (
	running    = "RUNNING"
	cancelling = "CANCELLING"
	cancelled  = "CANCELLED"
	completed  = "COMPLETED"
	failed     = "FAILED"
)

// task is a move task. Its times are Unix milliseconds.
type task struct {
	ID          string `json:"-"`
	Status      string `json:"status"`
	Reason      string `json:"reason,omitempty"`
	Destination string `json:"destination,omitempty"` // a queue's name; empty: each message returns to its source queue
	Rate        int    `json:"rate,omitempty"`        // messages a second
	Moved       int64  `json:"moved"`
	ToMove      int64  `json:"to_move"`
	Started     int64  `json:"started"`
	Reported    int64  `json:"reported"`
	Runner      string `json:"runner,omitempty"` // random for each run; empty in the tasks of 0.5.0, which are not resumed
}

func (t *task) isActive() bool { return t.Status == running || t.Status == cancelling }

// change returns the change of the source queue that stores the task.
func (t *task) change() *waystationv1.GroupSettings {
	t.Reported = time.Now().UnixMilli()
	return &waystationv1.GroupSettings{Labels: map[string]string{taskPrefix + t.ID: string(toJSON(t))}}
}

// tasks returns the tasks that have this queue as their source, newest first.
func (q *queue) tasks() (list []*task) {
	for label, value := range q.settings.GetLabels() {
		id, ok := strings.CutPrefix(label, taskPrefix)
		t := &task{ID: id}
		if !ok || json.Unmarshal([]byte(value), t) != nil {
			continue
		}
		switch {
		case t.Status != running:
		case t.Runner == "" && time.Since(time.UnixMilli(t.Reported)) > taskSilence:
			t.Status, t.Reason = failed, "NodeStopped"
		case q.settings.GetLabels()[cancelLabel] == id:
			t.Status = cancelling
		}
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b *task) int { return cmp.Or(cmp.Compare(b.Started, a.Started), strings.Compare(a.ID, b.ID)) })
	return list
}

// task returns nil if the queue has no task with this id.
func (q *queue) task(id string) *task {
	for _, t := range q.tasks() {
		if t.ID == id {
			return t
		}
	}
	return nil
}

// checkAlone refuses a task while another one is active.
func (q *queue) checkAlone(t *task) error {
	if slices.ContainsFunc(q.tasks(), func(other *task) bool { return other.ID != t.ID && other.isActive() }) {
		return invalid("There is already a task running. Only one active task is allowed for a source queue arn at a given time.")
	}
	return nil
}

// taskHandle is sent as base64 of its JSON, as in SQS.
type taskHandle struct {
	ID     string `json:"taskId"`
	Source string `json:"sourceArn"`
}

func (h taskHandle) String() string { return base64.StdEncoding.EncodeToString(toJSON(h)) }

func noResource(parameter string, err error) error {
	if hasCode(err, codeNotFound) {
		return awswire.Errorf(awswire.ResourceNotFound, "The resource that you specified for the %s parameter doesn't exist.", parameter)
	}
	return err
}

func (o *op) openSource(arn string) (*queue, error) {
	at, ok := parseARN(arn)
	switch {
	case arn == "":
		return nil, missing("SourceArn")
	case !ok:
		return nil, invalidValue("SourceArn", arn, "Must be the ARN of a queue.")
	}
	q, err := o.openAt(at, current)
	return q, noResource("SourceArn", err)
}

type taskRequest struct {
	SourceARN, DestinationARN, TaskHandle    string
	MaxNumberOfMessagesPerSecond, MaxResults *int
}

type startAnswer struct{ TaskHandle string }

func (o *op) startTask(in *taskRequest) (any, error) {
	q, err := o.openSource(in.SourceARN)
	if err != nil {
		return nil, err
	}
	t, err := o.newTask(q, in)
	if err != nil {
		return nil, err
	}
	change, earlier := t.change(), q.tasks()
	for _, old := range earlier[min(len(earlier), keptTasks-1):] {
		change.Labels[taskPrefix+old.ID] = ""
	}
	if q, err = o.update(o.cfg.API, q, change); err != nil {
		return nil, err
	}
	if err := q.checkAlone(t); err != nil { // another request was faster
		_, undo := o.update(o.cfg.Node, q, &waystationv1.GroupSettings{Labels: map[string]string{taskPrefix + t.ID: ""}})
		return nil, cmp.Or(undo, err)
	}
	o.launch(q, t)
	return &startAnswer{taskHandle{t.ID, o.arnOf(q.name)}.String()}, nil
}

func (o *op) newTask(q *queue, in *taskRequest) (*task, error) {
	rate, err := optionalInt("MaxNumberOfMessagesPerSecond", in.MaxNumberOfMessagesPerSecond, 0, 1, 1_000_000, "Must be between 1 and 1000000, if provided.")
	if err != nil {
		return nil, err
	}
	switch sources, err := o.queues(isSourceOf(q)); {
	case err != nil:
		return nil, err
	case len(sources) == 0:
		return nil, invalid("Source queue must be configured as a Dead Letter Queue.")
	}
	t := &task{ID: deriveID(rand.Text()), Status: running, Rate: rate, Runner: rand.Text()}
	if in.DestinationARN != "" {
		to, err := o.neighbour(in.DestinationARN)
		if err != nil {
			return nil, noResource("DestinationArn", err)
		}
		if t.Destination = to.name; to.fifo != q.fifo || to.name == q.name {
			return nil, invalidValue("DestinationArn", in.DestinationARN, "Must be another queue of the same type as the source queue.")
		}
	}
	n, err := o.count(q)
	t.ToMove, t.Started = int64(visibleOf(n)+n.GetInFlight()), time.Now().UnixMilli() // after the count, so that the task moves what it has counted
	return t, cmp.Or(q.checkAlone(t), err)
}

type cancelAnswer struct {
	ApproximateNumberOfMessagesMoved int64 `aws:"always"`
}

func (o *op) cancelTask(in *taskRequest) (any, error) {
	var h taskHandle
	if text, err := base64.StdEncoding.DecodeString(in.TaskHandle); err != nil || json.Unmarshal(text, &h) != nil || h.Source == "" {
		return nil, invalid("Value for parameter TaskHandle is invalid.")
	}
	q, err := o.openSource(h.Source)
	if err != nil {
		return nil, err
	}
	t := q.task(h.ID)
	switch {
	case t == nil:
		return nil, awswire.Errorf(awswire.ResourceNotFound, "Task does not exist.")
	case !t.isActive():
		return nil, invalid("Only active tasks can be cancelled.")
	}
	_, err = o.update(o.cfg.API, q, &waystationv1.GroupSettings{Labels: map[string]string{cancelLabel: t.ID}})
	return &cancelAnswer{t.Moved}, err
}

type listedTask struct {
	TaskHandle, Status, SourceARN, DestinationARN, FailureReason string
	MaxNumberOfMessagesPerSecond                                 int
	ApproximateNumberOfMessagesMoved                             int64 `aws:"always"`
	ApproximateNumberOfMessagesToMove                            int64 `aws:"always"`
	StartedTimestamp                                             int64
}

type tasksAnswer struct {
	Results []listedTask `query:"ListMessageMoveTasksResultEntry" aws:"always"`
}

func (o *op) listTasks(in *taskRequest) (any, error) {
	q, err := o.openSource(in.SourceARN)
	if err != nil {
		return nil, err
	}
	limit, err := optionalInt("MaxResults", in.MaxResults, 1, 1, keptTasks, "Must be between 1 and 10, if provided.")
	out, tasks := &tasksAnswer{}, q.tasks()
	for _, t := range tasks[:min(limit, len(tasks))] {
		x := listedTask{
			Status: t.Status, SourceARN: o.arnOf(q.name), FailureReason: t.Reason, MaxNumberOfMessagesPerSecond: t.Rate,
			ApproximateNumberOfMessagesMoved: t.Moved, ApproximateNumberOfMessagesToMove: t.ToMove, StartedTimestamp: t.Started,
		}
		if t.Destination != "" {
			x.DestinationARN = o.arnOf(t.Destination)
		}
		if t.Status == running {
			x.TaskHandle = taskHandle{t.ID, x.SourceARN}.String()
		}
		out.Results = append(out.Results, x)
	}
	return out, err
}
