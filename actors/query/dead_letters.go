package query

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

// DeadLetterQuery asks for a page of a group's dead letters.
type DeadLetterQuery struct {
	Group  string
	Repo   string // empty: all
	Reason string // empty: all
	Limit  uint32 // at most 1,000; 0: 100
	Cursor string // of the page before; empty: the first
	// SinceMs and UntilMs bound when they were dead, in log time; 0: whenever.
	SinceMs, UntilMs int64
	// Packets asks for the packets themselves.
	Packets bool
}

// DeadLetter is a packet that a group gave up.
type DeadLetter struct {
	repository.DeadLetter
	PacketID string
	Packet   []byte // its protobuf bytes as sent, if they were asked for and are still kept
}

// Size is about how many bytes the dead letter has in an answer.
func (x *DeadLetter) Size() int { return x.textSize() + len(x.PacketID) + len(x.Packet) }

func (x *DeadLetter) textSize() int {
	n := 128 + len(x.Repo) + len(x.Error()) + len(x.Worker().Name) + len(x.Worker().Version)
	for i := range x.Failures {
		n += 30 + len(x.Failures[i].Error) + x.Failures[i].Worker.Size()
	}
	return n
}

// pageBudget is what a page of dead letters may still have, in bytes.
type pageBudget struct {
	readBytes  int // of packets that are read for their ids alone
	replyBytes int // of the answer
	nonEmpty   bool
}

// admit says whether the answer has room for a dead letter; the first one it has in any case.
func (r *pageBudget) admit(x *DeadLetter, packets bool) bool {
	n := x.textSize()
	if packets {
		n += int(x.Ref.Length)
	}
	if r.nonEmpty && n > r.replyBytes {
		return false
	}
	r.nonEmpty, r.replyBytes = true, r.replyBytes-n
	return true
}

// DeadLetters returns a page of a group's dead letters, by partition, repository
// and number, and the cursor of the next one. A page ends before a partition that
// this node does not lead; the first one it must. It also ends before it has more than
// Config.ReplyBytes, unless its first letter alone does. It blocks for a quorum round.
func (h *Handler) DeadLetters(ctx context.Context, q DeadLetterQuery) (dead []DeadLetter, next string, err error) {
	if err := checkDeadLetterQuery(&q); err != nil {
		return nil, "", err
	}
	g, err := h.delivery.GroupID(q.Group)
	if err != nil {
		return nil, "", err
	}
	from, last, after, err := h.partitionRange(&q)
	if err != nil {
		return nil, "", err
	}
	room := pageBudget{readBytes: maxBytesReadForIDs, replyBytes: h.cfg.ReplyBytes}
	filter := q.filter()
	for at := from; at <= last; at, after = at+1, nil {
		page, cursor, err := h.readDeadLetters(ctx, h.partitions[at], g, &q, &filter, after, int(q.Limit)-len(dead), &room)
		if at > from && errors.Is(err, refuse.NotLeader) {
			return dead, strconv.Itoa(at) + ".", nil // what is led elsewhere is the next page
		}
		if err != nil {
			return nil, "", err
		}
		dead = append(dead, page...)
		switch {
		case cursor != nil:
			return dead, strconv.Itoa(at) + "." + hex.EncodeToString(cursor), nil
		case len(dead) >= int(q.Limit) && at < last:
			return dead, strconv.Itoa(at+1) + ".", nil
		}
	}
	return dead, "", nil
}

func (q *DeadLetterQuery) filter() repository.DeadFilter {
	return repository.DeadFilter{
		Repo: nocopy.Bytes(q.Repo), Reason: repository.ReasonOf(q.Reason), SinceMs: max(q.SinceMs, 0), UntilMs: max(q.UntilMs, 0),
	}
}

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
	if q.Reason == "" {
		return nil
	}
	if repository.ReasonOf(q.Reason) == 0 {
		return refuse.Invalid("reason", "must be attempts, expired, rejected, retention, poison or parked")
	}
	return nil
}

// partitionRange is the partitions that a query goes over, and where in the first it starts.
func (h *Handler) partitionRange(q *DeadLetterQuery) (from, last int, after []byte, err error) {
	last = len(h.partitions) - 1
	if q.Repo != "" {
		from = h.partitionIndex(q.Repo)
		last = from
	}
	if q.Cursor == "" {
		return from, last, nil, nil
	}
	partition, key, ok := strings.Cut(q.Cursor, ".")
	at, errAt := strconv.Atoi(partition)
	after, errKey := hex.DecodeString(key)
	if !ok || errAt != nil || errKey != nil || at < from || at > last {
		return 0, 0, nil, refuse.Invalid("cursor", "is not one that this list returned")
	}
	return at, last, after, nil
}

// readDeadLetters reads one partition's part of a page. It stops early when the reading of
// packets, for their ids, would take too many bytes.
func (h *Handler) readDeadLetters(ctx context.Context, p Partition, g repository.GroupID, q *DeadLetterQuery, filter *repository.DeadFilter, after []byte, limit int, room *pageBudget) (dead []DeadLetter, next []byte, err error) {
	if err := awaitBarrier(ctx, p); err != nil {
		return nil, nil, err
	}
	for next = after; ; {
		var list []repository.DeadLetter
		before := next
		err := p.View(func(m *repository.Machine) (err error) {
			list, next, err = m.DeadLetters(g, nocopy.Bytes(q.Repo), next, limit-len(dead))
			return err
		})
		if err != nil {
			return nil, nil, refuse.OrInternal(err)
		}
		for i := range list {
			if !filter.Names(&list[i]) {
				continue
			}
			x := DeadLetter{DeadLetter: list[i]}
			if !room.admit(&x, q.Packets) {
				if i > 0 {
					before = list[i-1].Cursor()
				}
				return dead, append([]byte{}, before...), nil // not nil: there is more
			}
			if room.readBytes -= int(x.Ref.Length); room.readBytes > 0 || q.Packets {
				x.PacketID, x.Packet = h.readDeadPacket(p, &list[i])
			}
			if !q.Packets {
				x.Packet = nil
			}
			dead = append(dead, x)
		}
		if next == nil || len(dead) >= limit {
			return dead, next, nil
		}
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
	}
}

// readDeadPacket reads a dead letter's packet, and its id if it has one. When the packet can't be read, the log says so.
func (h *Handler) readDeadPacket(p Partition, x *repository.DeadLetter) (id string, content []byte) {
	b, err := readPayload(p, x.Ref)
	if err != nil {
		h.log.Error("read dead letter", "partition", p.ID(), "repository", x.Repo, "sequence", uint64(x.Seq), "error", err)
		return "", nil
	}
	var packet wire.Packet
	if b == nil || packet.Parse(b) != nil {
		return "", nil
	}
	return string(packet.ID), b
}
