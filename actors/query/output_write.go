package query

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// MaxOutputWriteBytes is the maximum size of the data in one write.
	MaxOutputWriteBytes = 256 << 10
	// maxProposedOutputBytes limits the live output in a partition's entry, so that output does not delay packets and
	// settlements. maxQueuedOutputBytes limits the writes that wait to be proposed.
	maxProposedOutputBytes = 512 << 10
	maxQueuedOutputBytes   = 8 << 20
	// outputWriteOverhead is added to the size of each write, so that the byte limits also restrict the number of writes.
	outputWriteOverhead = 512
)

// OutputWrite is a part of the live output of a leased packet, or its checkpoint.
type OutputWrite struct {
	Group, Repo string
	Seq         repository.Seq
	Token       repository.Token
	Offset      uint64 // the number of bytes already written under this lease
	Data        []byte
}

// outputQueue admits the writes of one partition, in the order of their arrival.
type outputQueue struct {
	queued   atomic.Int64
	proposed *semaphore.Weighted
}

func newOutputQueue(repository.PartitionID) *outputQueue {
	return &outputQueue{proposed: semaphore.NewWeighted(maxProposedOutputBytes)}
}

var (
	refusedOutputBusy = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, RetryAfter: refuse.RetrySoon,
		Message: "too much output waits to be stored in this partition; write again at the same offset",
	}
	refusedOutputStale = &refuse.Refusal{
		Code: refuse.CodeStaleLease, Field: "lease_token",
		Message: "the lease has ended, or does not hold this packet: its output is not stored",
	}
	refusedCheckpointDisk = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, Field: "data", RetryAfter: time.Second,
		Message: "the namespace has exceeded twice its disk limit (--disk-bytes): save again later, or raise the limit",
	}
	refusedCheckpointStale = &refuse.Refusal{
		Code: refuse.CodeStaleLease, Field: "lease_token",
		Message: "the lease has ended, or does not hold this packet: its checkpoint is not stored",
	}
)

// WriteOutput appends to a packet's live output, and returns once this node has applied the write. After an error it
// may be unknown whether the data was stored; repeating the write is harmless. w.Data must not be modified afterwards.
func (h *Handler) WriteOutput(ctx context.Context, w OutputWrite) (*waystationv1.WriteOutputResponse, error) {
	g, p, err := h.prepareWrite(&w)
	if err != nil {
		return nil, err
	}
	cmd := &repository.OutputWrite{Group: g, Repo: []byte(w.Repo), Token: w.Token, Seq: w.Seq, Offset: w.Offset, Data: w.Data, Tag: h.commandTag.Add(1)}
	if err := addPacketFields(ctx, p, cmd); err != nil {
		return nil, err
	}
	p, leave, err := h.awaitTurn(ctx, p, len(w.Data))
	defer leave()
	if err != nil {
		return nil, err
	}
	add := func(e *repository.EntryBuilder) {
		if w.isErased(p, g) {
			cmd.Kind, cmd.Data = nil, nil
		}
		e.AddOutput(cmd)
	}
	return runCommand(ctx, p, add, cmd.Tag, findOutputOutcome)
}

// SaveCheckpoint replaces a packet's checkpoint with w.Data, and otherwise works like WriteOutput.
func (h *Handler) SaveCheckpoint(ctx context.Context, w OutputWrite) error {
	g, p, err := h.prepareWrite(&w)
	if err != nil {
		return err
	}
	if len(w.Data) > 0 && repository.Read(p, func(m *repository.View) bool { full, _, _ := m.FullForWorkers(nocopy.Bytes(w.Repo)); return full }) {
		return refusedCheckpointDisk
	}
	p, leave, err := h.awaitTurn(ctx, p, len(w.Data))
	defer leave()
	if err != nil {
		return err
	}
	cmd := &repository.Checkpoint{Group: g, Repo: []byte(w.Repo), Token: w.Token, Seq: w.Seq, Data: w.Data, Tag: h.commandTag.Add(1)}
	add := func(e *repository.EntryBuilder) {
		if w.isErased(p, g) {
			cmd.Data = nil
		}
		e.AddCheckpoint(cmd)
	}
	out, err := runCommand(ctx, p, add, cmd.Tag, findChange)
	if err == nil && out.Code != repository.OK {
		return refusedCheckpointStale
	}
	return err
}

func findChange(res *repository.Results, tag uint64) (repository.ChangeOutcome, error) {
	if i := slices.IndexFunc(res.Changes, func(x repository.ChangeOutcome) bool { return x.Tag == tag }); i >= 0 {
		return res.Changes[i], nil
	}
	return repository.ChangeOutcome{}, refuse.NotLeader // the entry was voided by a change of term
}

func (h *Handler) prepareWrite(w *OutputWrite) (repository.GroupID, Partition, error) {
	if err := w.check(); err != nil {
		return 0, nil, err
	}
	g, err := h.delivery.GroupID(w.Group)
	return g, h.partitionOf(w.Repo), err
}

// awaitTurn waits until a partition has room for a write of so many bytes, and refuses it if the disks are full. The caller must propose exactly one command to the result.
// It must call leave when it stops waiting for that command, also after an error.
func (h *Handler) awaitTurn(ctx context.Context, p Partition, bytes int) (_ Partition, leave func(), _ error) {
	queue, size := h.outputQueues.LoadOrCreate(p.ID(), newOutputQueue), int64(outputWriteOverhead+bytes)
	leave = func() { queue.queued.Add(-size) }
	if queue.queued.Add(size) > maxQueuedOutputBytes {
		return nil, leave, refusedOutputBusy
	}
	if why := p.WorkersRefusal(bytes); bytes > 0 && why != nil && why.Reason == refuse.ReasonDisk {
		return nil, leave, why
	}
	if err := queue.proposed.Acquire(ctx, size); err != nil {
		return nil, leave, err
	}
	return releasing{p, func() { queue.proposed.Release(size) }}, leave, nil
}

// isErased reports whether the write's packet may have been erased, so that its data must stay out of the log.
func (w *OutputWrite) isErased(p Partition, g repository.GroupID) bool {
	return repository.Read(p, func(m *repository.View) bool { return m.LostSinceErase(g, nocopy.Bytes(w.Repo), w.Token, w.Seq) })
}

func (w *OutputWrite) check() error {
	switch {
	case w.Seq == 0:
		return refuse.Invalid("sequence", "is missing: give that of the delivery")
	case w.Token == 0:
		return refuse.Invalid("lease_token", "is missing: give that of the delivery")
	case len(w.Data) > MaxOutputWriteBytes:
		return refuse.Invalid("data", fmt.Sprintf("has %d bytes: write at most %d at once", len(w.Data), MaxOutputWriteBytes))
	}
	return refuse.CheckRepository(w.Repo)
}

// addPacketFields adds the packet's kind and id to the first write of an attempt, because Apply cannot read them from the payload.
func addPacketFields(ctx context.Context, p Partition, w *repository.OutputWrite) error {
	if w.Offset != 0 {
		return nil
	}
	found := repository.Withdraw{Repo: w.Repo, Seq: w.Seq}
	if err := locatePayload(ctx, p, &found); err != nil || found.Ref == (repository.Ref{}) {
		return err
	}
	var packet wire.Packet
	raw, err := readPayload(p, found.Ref)
	if packet.Parse(raw) == nil {
		w.Kind, w.ID = bytes.Clone(packet.Kind), bytes.Clone(packet.ID) // copy, so that a queued write does not keep the payload in memory
	}
	return err
}

// releasing is a Partition that calls its release function when a command finishes, even if the caller has stopped waiting.
type releasing struct {
	Partition
	release func()
}

// Command implements Partition.
func (p releasing) Command(add func(*repository.EntryBuilder), done func(*repository.Results, error)) {
	p.Partition.Command(add, func(res *repository.Results, err error) {
		p.release()
		done(res, err)
	})
}

func findOutputOutcome(res *repository.Results, tag uint64) (*waystationv1.WriteOutputResponse, error) {
	for _, x := range res.Outputs {
		switch {
		case x.Tag != tag:
		case x.Code == repository.OK:
			return &waystationv1.WriteOutputResponse{Size: x.Size, Truncated: x.Truncated}, nil
		case x.Code == repository.Gap:
			return nil, &refuse.Refusal{
				Code: refuse.CodeGap, Field: "offset", Expected: x.Size,
				Message: fmt.Sprintf("is beyond the %d bytes that are stored under this lease: write the bytes in between first", x.Size),
			}
		default:
			return nil, refusedOutputStale
		}
	}
	return nil, refuse.NotLeader // the entry was voided by a change of term
}
