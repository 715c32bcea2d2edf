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
}

// Observer receives a worker's events. Its functions may be called concurrently.
type Observer struct {
	// OnDelivery is called for each delivery. The driver settles the packet as done only after OnDelivery has returned. Otherwise another
	// worker could report the repository's next packet first, and the test would see a false order violation.
	OnDelivery func(d *client.Delivery)
	// OnSettled is called with the result of each settlement.
	OnSettled func(repo string, sequence, token uint64, err error, at time.Time)
}

// Worker is a worker in a driver process.
type Worker struct{ proc *process }

// StartWorker starts a worker process, which stays idle until Run is called. The caller must call Close.
func (p *Program) StartWorker(ctx context.Context) (*Worker, error) {
	proc, err := p.start(ctx, "worker")
	if err != nil {
		return nil, err
	}
	return &Worker{proc}, nil
}

// Close ends the process. It must not be called during Run.
func (w *Worker) Close() {
	w.proc.kill()
	_ = w.proc.cmd.Wait()
}

// Run reports the worker's events. When ctx ends, it waits for the worker to drain and exit. It returns an error if
// the worker exits earlier, or does not exit cleanly.
func (w *Worker) Run(ctx context.Context, work WorkOptions, o Observer) error {
	outbox := make(chan *message, work.Concurrency)
	_ = json.NewEncoder(w.proc.stdin).Encode(&message{Op: "work", Work: &work}) // fails only if the process has exited, which is reported below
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

// write sends the channel's messages to the process until the channel is closed. When ctx ends, it asks the worker to
// stop. It ignores write errors, because Run reports that the process has exited.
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
