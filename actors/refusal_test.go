package actors

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakeraft"
)

func TestOutcomesAsRefusals(t *testing.T) {
	for code, want := range map[repository.Code]string{
		repository.Gap:             "GAP position.sequence false gap",
		repository.Fenced:          "FENCED position.epoch false fenced",
		repository.UnknownProducer: "UNKNOWN_PRODUCER position.producer false unknown_producer",
		repository.BacklogFull:     "RESOURCE_EXHAUSTED true backlog",
		repository.TooOld:          "INVALID_ARGUMENT position.sequence false too_old",
		repository.Void:            "UNAVAILABLE true not_leader",
		repository.NameNotAllowed:  "UNAVAILABLE repo_id true invalid",
		repository.Stale:           "INTERNAL false internal",
	} {
		r := outcomeRefusal(&intake.Outcome{Failure: intake.Decided, Result: repository.PublishResult{Code: code, Expected: 7}}, nil)
		testkit.Equal(t, "packet", fmt.Sprint(actorstest.CodeOf(r), " ", r.Retriable(), " ", r.Reason), want)
		testkit.Equal(t, "names the expected position", r.Expected == 7, code == repository.Gap)
	}
	testkit.Equal(t, "own delay, and the shared one", []time.Duration{refusedBacklogFull.WithRetryAfter(5).RetryAfter, refusedBacklogFull.RetryAfter}, []time.Duration{5, time.Second})
}

// A held partition refuses new packets and answers resends, also where actors are scarce.
func TestHoldRefusesOnlyNewPackets(t *testing.T) {
	withRelay(t, func(s *Config) { s.MaxActors = 1 }, func(t *testing.T, h *relayHarness) {
		p, first, second := h.partition("r"), actorstest.PositionedPacket("r", "p", 1, 1, "x"), actorstest.PositionedPacket("r", "p", 1, 2, "x")
		h.publish(first)
		for reason, why := range map[string]*refuse.Refusal{"disk": refuse.DiskFull(7, p.MostBackloggedGroup()), "snapshot": refuse.SnapshotThrottle(7)} {
			actorstest.Pass(0)
			p.RefusePacketsWhile(func(int, bool) *refuse.Refusal { return why })
			testkit.Equal(t, "resend", h.publish(first)[0], publishAnswer{repo: "r", seq: 1, duplicate: true})
			for _, a := range h.publish(second, second) {
				testkit.Equal(t, "refused", a.refusal != nil && a.refusal.Retriable(), true)
			}
			testkit.Equal(t, "new packet", h.publish(second)[0].refusal, why)
			testkit.Equal(t, "delay", why.RetryAfter, 7)
			testkit.Equal(t, "names the group", strings.Contains(why.Message, `"g"`), reason == "disk")
			testkit.Equal(t, "counted", actorstest.Gather(t, h.registry)["waystation_refusals_total reason="+reason], 2)
		}
		p.RefusePacketsWhile(nil)
		testkit.Equal(t, "afterwards", h.publish(second)[0], publishAnswer{repo: "r", seq: 2})
	})
}

func TestOnlyOldRepositoriesKeepOddNames(t *testing.T) {
	withRelay(t, nil, func(t *testing.T, h *relayHarness) {
		const old, late = "e\u0301", "a\u0301"
		h.command(h.partition(old), func(b *repository.EntryBuilder) { // as release 0.1.0 has stored it
			b.BeginPublish()
			b.BeginRepo([]byte(old))
			b.AddPacket(&repository.PublishPacket{Raw: []byte("x"), RawCRC: wire.ContentCRC([]byte("x"))})
			b.EndRepo()
			b.EndPublish()
		})
		testkit.Equal(t, "old name", h.publish(actorstest.PlainPacket(old, "x"))[0].code(), "OK")
		testkit.Equal(t, "new name", h.publish(actorstest.PlainPacket(late, "x"))[0].refusal, refusedSpelling)
		testkit.Equal(t, "old name", testkit.Must(h.relay.Spelling(old)), repository.SpellingTaken)
		testkit.Equal(t, "new name", testkit.Must(h.relay.Spelling(late)), repository.SpellingClosed)
	})
}

func TestOverloadNamesRepositoryAndFlag(t *testing.T) {
	withRelay(t, func(s *Config) { s.MailboxPackets = 1 }, func(t *testing.T, h *relayHarness) {
		busy := make(chan struct{})
		h.relay.onPacket = func(string, any) { <-busy }
		sink := newSink(t)
		h.offer(sink, 0, actorstest.PlainPacket("r", "x"))
		h.offer(sink, 1, actorstest.PlainPacket("r", "x"))
		close(busy)
		h.publish(actorstest.PlainPacket("", "invalid, which is no overload"))
		const want = "r: the repository's mailbox is full (--mailbox-packets, --mailbox-bytes); send again later"
		testkit.Equal(t, "refusal", sink.await(1).refusal.Message, want)
		testkit.Equal(t, "overloads", h.relay.Overloads(), []Overload{{"mailbox", 1, want}})
	})
}

func TestBacklogMessagesAreBounded(t *testing.T) {
	p := newPartition(&Relay{cfg: testConfig()}, 0)
	for i := range 1025 {
		_ = p.backlogRefusal(fmt.Append(nil, i), 1, &backlogDrain{}, 1)
	}
	testkit.Equal(t, "memory is bounded", len(p.backlogMessages) <= 1024, true)
}

func TestRefusalsSayWhatToDo(t *testing.T) {
	testkit.Equal(t, "gap", gapRefusal(7).Error(), "position.sequence: leaves a gap: 7 is expected; send again from there")
	testkit.Equal(t, "an error without a field", invalidPacketRefusal(errors.New("truncated")).Error(), "truncated")
	h := newHarness(t, func(c *Config) { c.NotProposed = nil })
	p := h.partition("r")
	testkit.Equal(t, "an error that nothing classifies", h.relay.proposerRefusal(fakeraft.ErrDropped), refuse.Unknown)
	const week = 7 * 24 * 3600 * 1000
	testkit.Equal(t, "a delay within the retention", p.checkDelay(namespace.Default, week-1), nil)
	testkit.Equal(t, "a delay at the retention", actorstest.CodeOf(p.checkDelay(namespace.Default, week)), "INVALID_ARGUMENT deliver_after")
	testkit.Equal(t, "message", strings.HasPrefix(p.checkDelay(namespace.Default, 2*week).Message, "is 14d, and packets are retained for 7d:"), true)
}
