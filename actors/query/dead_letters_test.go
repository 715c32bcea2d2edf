package query

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestPageHasAHundredDeadLettersByDefault(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(101)
	q := DeadLetterQuery{Group: "g"}
	for _, want := range []int{100, 1} {
		list, next, err := h.DeadLetters(t.Context(), q)
		testkit.Equal(t, "dead letters, more, error", []any{len(list), next != "", err}, []any{want, want == 100, nil})
		q.Cursor = next
	}
}

func TestSearchForDeadLettersEndsWithItsContext(t *testing.T) {
	h, p, _ := newStubHandler(1)
	p.addDeadLetters(lettersPerView + 1)
	ctx, cancel := context.WithCancel(t.Context())
	p.onView = func(int) error { cancel(); return nil }
	_, _, err := h.DeadLetters(ctx, DeadLetterQuery{Group: "g", Reason: "poison", Limit: 1})
	testkit.Equal(t, "error, reads", []any{err, p.views}, []any{context.Canceled, 1})
}

func TestDeadLettersOfAnUnknownGroupAreRefused(t *testing.T) {
	h, _, _ := newStubHandler(1)
	q := DeadLetterQuery{Group: "missing"}
	_, _, err := h.DeadLetters(t.Context(), q)
	testkit.Equal(t, "list", actorstest.CodeOf(err), "INVALID_ARGUMENT group")
	testkit.Equal(t, "command", actorstest.CodeOf(testkit.ErrorOf(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{DeadLetterQuery: q}))), "INVALID_ARGUMENT group")
	testkit.Equal(t, "a sequence alone", actorstest.CodeOf(testkit.ErrorOf(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{Seq: 1}))), "INVALID_ARGUMENT repo_id")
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
		testkit.Equal(t, "dead letters, cursor, error", []any{len(list), next, actorstest.CodeOf(err)}, want)
	}
}

func TestListsAndCommandsCheckTheirQuery(t *testing.T) {
	h, _, _ := newStubHandler(3)
	h.hash = func([]byte) repository.PartitionID { return 1 }
	for q, field := range map[DeadLetterQuery]string{
		{Limit: 1000}:             "",
		{Limit: 1001}:             "limit",
		{SinceMs: 5}:              "",
		{SinceMs: 4, UntilMs: 5}:  "",
		{SinceMs: 5, UntilMs: 5}:  "",
		{SinceMs: 6, UntilMs: 5}:  "since",
		{SinceMs: 2, UntilMs: 1}:  "since",
		{Repo: "\xff"}:            "repo_id",
		{Reason: "parked"}:        "",
		{Reason: "bored"}:         "reason",
		{Repo: "r", Reason: "x"}:  "reason",
		{Cursor: "0."}:            "",
		{Cursor: "2.ab"}:          "",
		{Cursor: "5."}:            "cursor",
		{Cursor: "-1."}:           "cursor",
		{Cursor: "0"}:             "cursor",
		{Cursor: "x."}:            "cursor",
		{Cursor: "0.zz"}:          "cursor",
		{Repo: "r", Cursor: "0."}: "cursor",
		{Repo: "r", Cursor: "1."}: "",
		{Repo: "r", Cursor: "2."}: "cursor",
	} {
		want := "OK"
		if field != "" {
			want = "INVALID_ARGUMENT " + field
		}
		_, _, listErr := h.DeadLetters(t.Context(), q)
		_, commandErr := h.RedriveOrDiscard(t.Context(), DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: q})
		testkit.Equal(t, fmt.Sprintf("%+v", q), []string{actorstest.CodeOf(listErr), actorstest.CodeOf(commandErr)}, []string{want, want})
	}
}

// allPages follows the cursors, and returns each page as its repositories and sequences.
func allPages(t *testing.T, h *Handler, q DeadLetterQuery) (pages []string) {
	t.Helper()
	for range 100 {
		list, next, err := h.DeadLetters(t.Context(), q)
		testkit.Equal(t, "error", err, nil)
		var names []string
		for i := range list {
			names = append(names, fmt.Sprint(list[i].RepoId, list[i].Sequence))
		}
		if len(names) > 0 {
			pages = append(pages, strings.Join(names, " "))
		}
		if q.Cursor = next; next == "" {
			return pages
		}
	}
	t.Fatal("the pages do not end")
	return nil
}

func TestListsAndCommandsSelectTheSameDeadLetters(t *testing.T) {
	for q, want := range map[DeadLetterQuery]string{
		{}:                             "r1 r2 r3 s1",
		{Repo: "r"}:                    "r1 r2 r3",
		{Repo: "s"}:                    "s1",
		{SinceMs: 6000}:                "r2 r3",
		{UntilMs: 6000}:                "r1 r2 s1",
		{SinceMs: 4001, UntilMs: 7999}: "r2",
		{SinceMs: -9, UntilMs: -1}:     "r1 r2 r3 s1",
		{Reason: "expired"}:            "r1 r2 r3 s1",
		{Reason: "rejected"}:           "",
	} {
		h, p, _ := newStubHandler(1)
		p.publishTo("s", repository.PublishPacket{Raw: []byte("x"), TTLMs: 1})
		for range 3 {
			p.addDeadLetters(1) // at 4000, 6000 and 8000
		}
		testkit.Equal(t, fmt.Sprintf("listed for %+v", q), strings.Join(allPages(t, h, q), " "), want)
		done := testkit.Must(h.RedriveOrDiscard(t.Context(), DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: q}))
		n := len(strings.Fields(want))
		left := strings.Fields(strings.Join(allPages(t, h, DeadLetterQuery{}), " "))
		testkit.Equal(t, fmt.Sprintf("discarded, left, still listed for %+v", q), []int{done.Count, len(left), len(allPages(t, h, q))}, []int{n, 4 - n, 0})
	}
}

func TestPagesOfDeadLettersAreFullAndSkipNothing(t *testing.T) {
	h, p, _ := newStubHandler(2) // both partitions have the same dead letters
	p.addDeadLetters(1)
	p.addDeadLetters(3) // at 5000
	size := textSize(&repository.DeadLetter{Repo: "r"})
	for _, c := range []struct {
		q     DeadLetterQuery
		bytes int
		want  string
	}{
		{DeadLetterQuery{Limit: 3}, 99 * size, "r1 r2 r3, r4 r1 r2, r3 r4"},
		{DeadLetterQuery{Limit: 4}, 99 * size, "r1 r2 r3 r4, r1 r2 r3 r4"},
		{DeadLetterQuery{Limit: 5}, 99 * size, "r1 r2 r3 r4 r1, r2 r3 r4"},
		{DeadLetterQuery{Limit: 2, SinceMs: 5000}, 99 * size, "r2 r3, r4 r2, r3 r4"},
		{DeadLetterQuery{Limit: 2, SinceMs: 5000}, 1, "r2, r3, r4, r2, r3, r4"},
		{DeadLetterQuery{}, 1, "r1, r2, r3, r4, r1, r2, r3, r4"},
		{DeadLetterQuery{}, 3 * size, "r1 r2 r3, r4 r1 r2, r3 r4"},
		{DeadLetterQuery{}, 4 * size, "r1 r2 r3 r4, r1 r2 r3 r4"},
		{DeadLetterQuery{Packets: true}, 3 * size, "r1 r2, r3 r4, r1 r2, r3 r4"},
		{DeadLetterQuery{Repo: "r"}, 99 * size, "r1 r2 r3 r4"},
	} {
		h.cfg.ReplyBytes = c.bytes
		testkit.Equal(t, fmt.Sprintf("%+v in %d bytes", c.q, c.bytes), strings.Join(allPages(t, h, c.q), ", "), c.want)
	}
}

func TestDeadLetterHasItsPacketOnlyOnRequestAndIfItIsReadable(t *testing.T) {
	h, p, log := newStubHandler(1)
	p.publish(2, 10, 1)
	var refs []repository.Ref
	for seq := range repository.Seq(2) {
		testkit.NoError(t, p.View(func(m *repository.View) error {
			stored, err := retainedPacket(m, []byte("r"), seq+1)
			refs = append(refs, stored.Ref)
			return err
		}))
	}
	p.apply(func(e *repository.EntryBuilder) { e.AddExpire(4) })
	packet := testkit.Must(p.payload())
	for name, c := range map[string]struct {
		payload []byte
		err     error
		packets bool
		want    []any
	}{
		"requested":     {packet, nil, true, []any{"id", string(packet)}},
		"not requested": {packet, nil, false, []any{"id", ""}},
		"gone":          {nil, applied.ErrGone, true, []any{"", ""}},
		"malformed":     {[]byte{0xff}, nil, true, []any{"", ""}},
	} {
		p.reads, p.payload = nil, func() ([]byte, error) { return c.payload, c.err }
		list, _, err := h.DeadLetters(t.Context(), DeadLetterQuery{Packets: c.packets})
		testkit.Equal(t, name+": error, log", []any{err, log.String()}, []any{nil, ""})
		testkit.Equal(t, name, []any{list[1].PacketId, string(testkit.Must(proto.Marshal(list[1].Packet)))}, c.want)
		testkit.Equal(t, name+": reads", p.reads, refs)
	}
	p.payload = func() ([]byte, error) { return nil, applied.ErrDamaged }
	allPages(t, h, DeadLetterQuery{})
	testkit.Equal(t, log.String(), strings.Contains(log.String(), `partition=3 repository=r sequence=2 error="payload is damaged"`), true)
}
