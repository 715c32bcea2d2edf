package query

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// DeadLetterQuery asks for a page of a group's dead letters.
type DeadLetterQuery struct {
	Group  string
	Repo   string // empty: all
	Reason string // empty: all
	Limit  uint32 // at most 1,000; 0: 100
	Cursor string // from the previous page; empty: the first page
	// SinceMs and UntilMs bound the log time at which a packet became a dead letter. 0 means no
	// bound.
	SinceMs, UntilMs int64
	// Packets requests the payloads too.
	Packets bool
	Errors  ErrorFilter `json:",omitzero"`
}

// textSize estimates the size of a dead letter in a reply, without its packet.
func textSize(x *repository.DeadLetter) int {
	n := 128 + len(x.Repo) + len(x.Error()) + len(x.Worker().Name) + len(x.Worker().Version)
	for i := range x.Failures {
		n += 30 + len(x.Failures[i].Error) + x.Failures[i].Worker.Size()
	}
	return n
}

// pageBudget is the remaining byte budget of a page of dead letters.
type pageBudget struct {
	readBytes  int // for payloads that are read only for their ids
	replyBytes int
	letters    int // how many more dead letters may be examined
	nonEmpty   bool
}

// admit charges a dead letter to the budget, and reports whether it fits. The first one always
// fits.
func (r *pageBudget) admit(x *repository.DeadLetter, packets bool) bool {
	n := textSize(x)
	if packets {
		n += int(x.Ref.Size())
	}
	if r.nonEmpty && n > r.replyBytes {
		return false
	}
	r.nonEmpty, r.replyBytes = true, r.replyBytes-n
	return true
}

// DeadLetters returns a page of a group's dead letters, in the order of partition, repository and
// sequence, and the cursor of the next page. This node must lead the first partition, and the page
// ends before one that it does not lead. A page exceeds Config.ReplyBytes only if its first dead
// letter does. DeadLetters blocks for a read barrier.
func (h *Handler) DeadLetters(ctx context.Context, q DeadLetterQuery) (dead []*waystationv1.DeadLetter, next string, err error) {
	if err := checkDeadLetterQuery(&q); err != nil {
		return nil, "", err
	}
	g, c, err := h.deadLetterRange(&q)
	if err != nil {
		return nil, "", err
	}
	room := pageBudget{readBytes: maxBytesReadForIDs, replyBytes: h.cfg.ReplyBytes, letters: math.MaxInt}
	if q.Errors != (ErrorFilter{}) { // callers without an error filter may mistake a short page for the last page
		room.letters = lettersPerStep
	}
	for first := true; ; first = false {
		at := c.current()
		page, after, err := h.readDeadLetters(ctx, h.partition(at.partition), g, &q, at.after, int(q.Limit)-len(dead), &room)
		if !first && errors.Is(err, refuse.NotLeader) {
			return dead, c.String(), nil // the next page starts on another leader
		}
		if err != nil {
			return nil, "", err
		}
		dead = append(dead, page...)
		if c.advance(after); after != nil || c.isDone() || len(dead) >= int(q.Limit) || room.letters <= 0 {
			return dead, c.String(), nil
		}
	}
}

// SpansPartitions reports whether the query's dead letters can be in any partition.
func (q *DeadLetterQuery) SpansPartitions() bool { return q.Repo == "" || IsUnorderedCursor(q.Cursor) }

// read is View.DeadLetters for the repositories that q selects. The long names of one sender's name are neighbours, so
// it reads at most one page of other repositories' dead letters.
func (q *DeadLetterQuery) read(m *repository.View, g repository.GroupID, after []byte, limit int) ([]repository.DeadLetter, []byte, error) {
	if !IsUnorderedCursor(q.Cursor) {
		return m.DeadLetters(g, nocopy.Bytes(q.Repo), after, limit)
	}
	start := repository.DeadLetter{Repo: q.Repo + wire.UnorderedMarker}
	list, next, err := m.DeadLetters(g, nil, slices.MaxFunc([][]byte{after, start.Cursor()}, bytes.Compare), limit)
	if len(list) > 0 && !strings.HasPrefix(list[len(list)-1].Repo, start.Repo) {
		next = nil
	}
	return slices.DeleteFunc(list, func(x repository.DeadLetter) bool { return wire.BaseRepo(x.Repo) != q.Repo }), next, err
}

func (q *DeadLetterQuery) filter() repository.DeadFilter {
	return repository.DeadFilter{
		Repo: nocopy.Bytes(q.Repo), Reason: repository.ReasonOf(q.Reason), SinceMs: max(q.SinceMs, 0), UntilMs: max(q.UntilMs, 0),
	}
}

// matcher returns a function that reports whether a dead letter matches q's reason, time range and error filter.
func (q *DeadLetterQuery) matcher() func(*repository.DeadLetter) bool {
	filter, byError := q.filter(), q.Errors.Matcher()
	return func(x *repository.DeadLetter) bool { return filter.Matches(x) && byError(x.Reason.String(), x.Error()) }
}

// Check returns a refusal if q is not valid.
func (q DeadLetterQuery) Check() error { return checkDeadLetterQuery(&q) }

func checkDeadLetterQuery(q *DeadLetterQuery) error {
	switch {
	case q.Limit > maxPageSize:
		return refuse.Invalid("limit", "must be at most 1,000")
	case q.UntilMs != 0 && q.SinceMs > q.UntilMs:
		return refuse.Invalid("since", "is after until")
	case q.Limit == 0:
		q.Limit = defaultPageSize
	}
	if q.Repo != "" {
		if err := refuse.CheckRepository(q.Repo); err != nil {
			return err
		}
	}
	if q.Reason != "" && repository.ReasonOf(q.Reason) == 0 {
		return refuse.Invalid("reason", "must be attempts, expired, rejected, retention, poison or parked")
	}
	return q.Errors.Check()
}

// readDeadLetters reads one partition's part of a page. It stops when the reply is full, and omits
// packet ids once their read budget is used up.
func (h *Handler) readDeadLetters(ctx context.Context, p Partition, g repository.GroupID, q *DeadLetterQuery, after []byte, limit int, room *pageBudget) (dead []*waystationv1.DeadLetter, next []byte, err error) {
	if err := awaitBarrier(ctx, p); err != nil {
		return nil, nil, err
	}
	selects := q.matcher()
	for next = after; ; {
		var list []repository.DeadLetter
		before := next
		err := p.View(func(m *repository.View) (err error) {
			list, next, err = q.read(m, g, next, lettersPerView)
			return err
		})
		if err != nil {
			return nil, nil, refuse.OrInternal(err)
		}
		room.letters -= len(list)
		for i := range list {
			if !selects(&list[i]) {
				continue
			}
			if !room.admit(&list[i], q.Packets) {
				if i > 0 {
					before = list[i-1].Cursor()
				}
				return dead, append([]byte{}, before...), nil // a cursor that is not nil, because more follows
			}
			x := deadLetterProto(&list[i])
			x.KeyScope = p.KeyScope(list[i].Repo, list[i].Ref)
			if room.readBytes -= int(list[i].Ref.Size()); room.readBytes > 0 || q.Packets {
				if err := h.addDeadPacket(x, p, list[i].Ref, q.Packets); err != nil {
					return nil, nil, err
				}
			}
			if dead = append(dead, x); len(dead) >= limit {
				return dead, list[i].Cursor(), nil
			}
		}
		if next == nil || room.letters <= 0 {
			return dead, next, nil
		}
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
	}
}

func deadLetterProto(x *repository.DeadLetter) *waystationv1.DeadLetter {
	return &waystationv1.DeadLetter{
		RepoId: x.Repo, Sequence: uint64(x.Seq), Reason: x.Reason.String(), Attempts: x.Attempts, LastError: x.Error(), At: wire.TimestampOf(x.AtMs),
		RedriveOf: uint64(x.RedriveOf), FirstSequence: uint64(x.FirstSeq), Worker: x.Worker().Name, WorkerVersion: x.Worker().Version,
		Failures: failuresProto(x.Failures),
	}
}

func failuresProto(list []repository.Failure) (out []*waystationv1.Failure) {
	for _, f := range list {
		out = append(out, &waystationv1.Failure{
			At: wire.TimestampOf(f.AtMs), Error: f.Error, Silent: f.Silent, Worker: f.Worker.Name, WorkerVersion: f.Worker.Version,
		})
	}
	return out
}

// addDeadPacket adds the packet's id to x. If the last argument is true, it also adds the whole packet. A read error is only logged.
func (h *Handler) addDeadPacket(x *waystationv1.DeadLetter, p Partition, ref repository.Ref, whole bool) error {
	b, err := readPayload(p, ref)
	if err != nil {
		h.log.Error("read dead letter", "partition", p.ID(), "repository", x.RepoId, "sequence", x.Sequence, "error", err)
	}
	var packet wire.Packet
	if parsed := b != nil && packet.Parse(b) == nil; !parsed {
		return nil
	}
	if x.PacketId = string(packet.ID); !whole {
		return nil
	}
	x.Packet = &waystationv1.CodePacket{}
	if err := proto.Unmarshal(b, x.Packet); err != nil {
		return fmt.Errorf("decode packet %d of %q: %w", x.Sequence, namespace.Plain(x.RepoId), err)
	}
	return nil
}
