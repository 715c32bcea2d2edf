package query

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

func TestSizeOfADeadLetterCountsAllItsText(t *testing.T) {
	text := func(n int) string { return strings.Repeat("x", n) }
	x := DeadLetter{PacketID: text(1), Packet: make([]byte, 2)}
	x.Repo, x.Ref.Length = text(4), 1000
	x.Failures = []repository.Failure{{Error: text(8)}, {Error: text(16), Worker: repository.Worker{Name: text(32), Version: text(64)}}}
	const withoutPacket = 128 + 4 + 2*30 + 8 + 2*(16+32+64) // a reply repeats the last failure
	actorstest.Equal(t, "size", x.Size(), withoutPacket+1+2)
	for room, fits := range map[int]bool{2*withoutPacket + 1000: true, 2*withoutPacket + 999: false} {
		b := pageBudget{replyBytes: room}
		actorstest.Equal(t, fmt.Sprint("admitted to bytes: ", room), []bool{b.admit(&x, true), b.admit(&x, false)}, []bool{true, fits})
	}
}

func TestPageHasAHundredDeadLettersByDefault(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(101)
	q := DeadLetterQuery{Group: "g"}
	for _, want := range []int{100, 1} {
		list, next, err := h.DeadLetters(t.Context(), q)
		actorstest.Equal(t, "dead letters, more, error", []any{len(list), next != "", err}, []any{want, want == 100, nil})
		q.Cursor = next
	}
}

func TestSearchForDeadLettersEndsWithItsContext(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(5)
	ctx, cancel := context.WithCancel(t.Context())
	p.onView = func(int) error { cancel(); return nil }
	_, _, err := h.DeadLetters(ctx, DeadLetterQuery{Group: "g", Reason: "poison", Limit: 1})
	actorstest.Equal(t, "error, reads", []any{err, p.views}, []any{context.Canceled, 1})
}

func TestIDsOfDeadLettersHaveAReadBudget(t *testing.T) {
	h, p, log := newStubHandler(1)
	p.addDeadLetters(3)
	ids := func(packets bool) (out []string) {
		list, _, _ := h.readDeadLetters(t.Context(), p, 1, &DeadLetterQuery{Packets: packets}, &repository.DeadFilter{}, nil, 9, &pageBudget{readBytes: 25, replyBytes: 9999})
		for i := range list {
			out = append(out, list[i].PacketID)
		}
		return out
	}
	actorstest.Equal(t, "without packets", ids(false), []string{"id", "id", ""})
	actorstest.Equal(t, "with packets", ids(true), []string{"id", "id", "id"})
	p.payload = func() ([]byte, error) { return nil, applied.ErrDamaged }
	actorstest.Equal(t, "damaged", ids(true), []string{"", "", ""})
	actorstest.Equal(t, "log lines", strings.Count(log.String(), "read dead letter"), 3)
}

func TestDeadLettersOfAnUnknownGroupAreRefused(t *testing.T) {
	h, _, _ := newStubHandler(1)
	q := DeadLetterQuery{Group: "missing"}
	_, _, err := h.DeadLetters(t.Context(), q)
	actorstest.Equal(t, "list", actorstest.CodeOf(err), "INVALID_ARGUMENT group")
	actorstest.Equal(t, "command", actorstest.CodeOf(actorstest.ErrOf(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{DeadLetterQuery: q}))), "INVALID_ARGUMENT group")
	actorstest.Equal(t, "a sequence alone", actorstest.CodeOf(actorstest.ErrOf(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{Seq: 1}))), "INVALID_ARGUMENT repo_id")
}

// Only a later partition that is led elsewhere ends a page quietly.
func TestFaultOfALaterPartitionFailsThePage(t *testing.T) {
	for why, want := range map[*refuse.Refusal][]any{refuse.NotLeader: {1, "1.", "OK"}, refuse.Unknown: {0, "", refuse.CodeUnknown}} {
		h, p, _ := newStubHandler(2)
		p.addDeadLetters(1)
		p.barrier = func(done func(error)) {
			p.barrier = func(done func(error)) { done(why) }
			done(nil)
		}
		list, next, err := h.DeadLetters(t.Context(), DeadLetterQuery{Group: "g"})
		actorstest.Equal(t, "dead letters, cursor, error", []any{len(list), next, actorstest.CodeOf(err)}, want)
	}
}
