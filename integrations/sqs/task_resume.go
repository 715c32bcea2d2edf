package sqs

import (
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/node/plug"
)

// Every node looks for abandoned tasks, and claims one by storing a new task.Runner. If several nodes do that at once, the last
// write wins, and the others stop at their next step. Two runners do no harm meanwhile, because each moves only what it has leased.
const (
	// abandonedAfter is the time without a report after which a task is resumed. It is less than taskSilence, so that the
	// task is not listed as failed meanwhile.
	abandonedAfter = 30 * time.Second
	resumeEvery    = 5 * time.Second
)

func (t *task) isAbandoned() bool {
	return t.isActive() && t.Runner != "" && time.Since(time.UnixMilli(t.Reported)) > abandonedAfter
}

// newResumer returns a Service that only resumes tasks. It moves messages with the node's authority, because the key that has
// started a task is not stored. That gives nobody more rights: only an admin of the namespace can write the label of a task.
func newResumer(node plug.Node) *Service {
	cfg := ConfigFor(node)
	cfg.API = cfg.Node
	s := New(cfg)
	s.tasks.Go(func() {
		for cadence.Sleep(s.life, resumeEvery) {
			for source, label := range node.Labelled(taskPrefix) {
				if t := new(task); json.Unmarshal([]byte(label), t) == nil && t.isAbandoned() && node.Ready() {
					s.resume(source)
				}
			}
		}
	})
	return s
}

// resume claims and runs a queue's abandoned tasks. After a failure, the next round finds them again.
func (s *Service) resume(source plug.Group) {
	o, cancel := (&op{Service: s, Call: &Call{Request: &awswire.Request{Action: "StartMessageMoveTask"}}, ctx: s.life}).within(actionLimit)
	defer cancel()
	o.useNamespace(source.Namespace)
	q, err := o.resolve(o.cfg.Node, source.Name, current)
	if err != nil {
		return
	}
	for _, t := range q.tasks() {
		if !t.isAbandoned() {
			continue
		}
		t.Status, t.Runner = running, rand.Text() // a cancellation is in its own label
		if _, err := o.update(o.cfg.Node, q, t.change()); err == nil {
			o.cfg.Logger.Info("a move task of SQS is resumed", slog.String("queue", q.name), slog.String("namespace", o.space))
			o.launch(q, t)
		}
	}
}
