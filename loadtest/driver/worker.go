package driver

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// WorkOptions configures a worker.
type WorkOptions struct {
	Group       string `json:"group"`
	Name        string `json:"name"`
	Concurrency int    `json:"concurrency"`
	Credit      int    `json:"credit"`
	LeaseMs     int64  `json:"lease_ms"`
	// MaxBatch is 0 for an adaptive limit.
	MaxBatch int `json:"max_batch"`
}

// Observer receives a worker's events, concurrently.
type Observer struct {
	// OnDelivery runs inside the driver's handler: the handler returns, and settles the packet as done,
	// only after OnDelivery has returned. Without that wait, a repository's next packet could arrive
	// first, through the pipe of another worker, and would look reordered.
	OnDelivery func(d *client.Delivery)
	// OnSettled is like the Go client's hook.
	OnSettled func(repo string, sequence, token uint64, err error, at time.Time)
}

// Worker is a worker in a driver process.
type Worker struct{ proc *process }

// StartWorker starts a process that works once Run is called. The caller must call Close.
func (p *Program) StartWorker(ctx context.Context) (*Worker, error) {
	proc, err := p.start(ctx, "worker")
	if err != nil {
		return nil, err
	}
	return &Worker{proc}, nil
}

// Close ends the process. It must not be called during Run.
func (w *Worker) Close() { w.proc.close() }

// Run reports the worker's events until ctx ends, and the worker has drained and exited. It returns an error
// if the worker exits earlier, or does not exit cleanly.
func (w *Worker) Run(ctx context.Context, work WorkOptions, o Observer) error {
	outbox := make(chan *message, work.Concurrency)
	_ = json.NewEncoder(w.proc.stdin).Encode(&message{Op: "work", Work: &work}) // see write
	var handlers, writer sync.WaitGroup
	writer.Go(func() { w.write(ctx, outbox) })
	err := w.proc.receive(func(m *message) error {
		if m.Op == "settled" {
			o.OnSettled(m.Repo, m.Sequence, m.Token, m.err(), time.Now())
			return nil
		}
		handlers.Go(func() {
			d := &client.Delivery{LeaseToken: m.Token, Attempt: m.Attempt}
			d.RepoID, d.Content, d.Metadata, d.Sequence = m.Repo, m.Content, m.Metadata, m.Sequence
			o.OnDelivery(d)
			outbox <- &message{Op: "handled", Ref: m.Ref}
		})
		return nil
	})
	handlers.Wait()
	close(outbox)
	writer.Wait()
	if err == nil && ctx.Err() == nil {
		return fmt.Errorf("%s exited during the test", w.proc.name)
	}
	return err
}

// write sends the outbox until it is closed, and asks the worker to stop when ctx ends. It ignores errors:
// they mean that the process has exited, which Run reports.
func (w *Worker) write(ctx context.Context, outbox <-chan *message) {
	lines := json.NewEncoder(w.proc.stdin)
	for ended := ctx.Done(); ; {
		select {
		case m, open := <-outbox:
			if !open {
				return
			}
			_ = lines.Encode(m)
		case <-ended:
			ended = nil
			defer time.AfterFunc(exitTimeout, w.proc.kill).Stop()
			_ = lines.Encode(&message{Op: "stop"})
		}
	}
}
