package driver

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/cadence"
)

// SendOptions configures a sender's client.
type SendOptions struct {
	Producer string `json:"producer"`
	// Window and WindowBytes limit the packets that wait for a receipt.
	Window      int `json:"window"`
	WindowBytes int `json:"window_bytes"`
}

// Sender publishes through a driver process. It is safe for concurrent use.
type Sender struct {
	proc  *process
	queue chan *message

	mu      sync.Mutex
	lastRef uint64
	waiting map[uint64]func(client.Receipt, error)
}

// StartSender starts a sender. The caller must call Run.
func (p *Program) StartSender(ctx context.Context, o SendOptions) (*Sender, error) {
	proc, err := p.start(ctx, "sender")
	if err != nil {
		return nil, err
	}
	s := &Sender{proc: proc, queue: make(chan *message, o.Window), waiting: map[uint64]func(client.Receipt, error){}}
	s.queue <- &message{Op: "send", Send: &o}
	return s, nil
}

// Run sends packets to the process and reads their receipts. When ctx ends, it kills the process. It returns an error
// if the process exits earlier, or answers a packet twice.
func (s *Sender) Run(ctx context.Context) error {
	writing, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() { s.write(writing) })
	// Killing the process is safe, because the test counts the outcome of queued packets as unknown.
	defer context.AfterFunc(ctx, s.proc.kill)()
	err := s.proc.receive(s.recordReceipt)
	switch {
	case ctx.Err() != nil:
		return nil
	case err == nil:
		return fmt.Errorf("%s exited during the test", s.proc.name)
	}
	return err
}

// write sends the queued messages to the process. It ignores write errors, because Run reports that the process has exited.
func (s *Sender) write(ctx context.Context) {
	pipe := bufio.NewWriterSize(s.proc.stdin, 64<<10)
	lines := json.NewEncoder(pipe)
	for {
		select {
		case m := <-s.queue:
			_ = lines.Encode(m)
			if len(s.queue) == 0 {
				_ = pipe.Flush()
			}
		case <-ctx.Done():
			return
		}
	}
}

// PublishAsync is like client.Client.PublishAsync. It retains the packet's content and metadata until it runs the
// callback. It blocks only if more than Window packets wait for receipts.
func (s *Sender) PublishAsync(ctx context.Context, p *client.Packet, done func(client.Receipt, error)) error {
	s.mu.Lock()
	s.lastRef++
	m := &message{Op: "publish", Ref: s.lastRef, Repo: p.RepoID, ID: p.PacketID, Content: p.Content, Metadata: p.Metadata}
	s.waiting[m.Ref] = done
	s.mu.Unlock()
	select {
	case s.queue <- m:
		return nil
	case <-ctx.Done():
		s.forget(m.Ref)
		return ctx.Err()
	}
}

func (s *Sender) recordReceipt(m *message) error {
	s.mu.Lock()
	done := s.waiting[m.Ref]
	s.mu.Unlock()
	if done == nil {
		return fmt.Errorf("a second result for packet %d", m.Ref)
	}
	done(client.Receipt{Sequence: m.Sequence, Duplicate: m.Duplicate}, m.err())
	s.forget(m.Ref) // forget the packet only after the callback, so that Flush also waits for the callback
	return nil
}

func (s *Sender) forget(ref uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, ref)
}

// Flush waits until every packet has its result, or ctx ends.
func (s *Sender) Flush(ctx context.Context) error {
	for {
		s.mu.Lock()
		open := len(s.waiting)
		s.mu.Unlock()
		if open == 0 {
			return nil
		}
		if !cadence.Sleep(ctx, 5*time.Millisecond) {
			return ctx.Err()
		}
	}
}
