package actors

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/repository"
)

func TestOutcomesAsRefusals(t *testing.T) {
	for code, want := range map[repository.Code]string{
		repository.Gap:             "GAP position.sequence false gap",
		repository.Fenced:          "FENCED position.epoch false fenced",
		repository.UnknownProducer: "UNKNOWN_PRODUCER position.producer false unknown_producer",
		repository.BacklogFull:     "RESOURCE_EXHAUSTED true backlog",
		repository.TooOld:          "INVALID_ARGUMENT position.sequence false too_old",
		repository.Void:            "UNAVAILABLE true not_leader",
		repository.NoSpelling:      "UNAVAILABLE repo_id true invalid",
		repository.Stale:           "INTERNAL false internal",
	} {
		r := outcomeRefusal(&intake.Outcome{Failure: intake.Decided, Result: repository.PublishResult{Code: code, Expected: 7}})
		equal(t, "packet", fmt.Sprint(verdictOf(r), " ", r.Retriable(), " ", r.reason), want)
		equal(t, "names the expected position", r.Expected == 7, code == repository.Gap)
	}
	for code, want := range map[repository.Code]*Refusal{
		repository.OK: nil, repository.Stale: refusedStale, repository.UnknownGroup: refusedStale,
		repository.Void: refusedNotLeader, repository.Gap: refusedInternal,
	} {
		equal(t, "settlement", (&settleOp{out: repository.SettleOutcome{Code: code}}).refusal(), want)
	}
	for err, want := range map[error]*Refusal{refusedUnknown: refusedSettleUnknown, errFakeUnknown: refusedSettleUnknown, refusedStopping: refusedStopping} {
		equal(t, "undecided settlement", (&settleOp{err: err}).refusal(), want)
	}
	for _, err := range []error{context.Canceled, context.DeadlineExceeded, refusedStale} {
		equal(t, "passed on", asRefusal(err), err)
	}
	equal(t, "any other error", refusalIn(asRefusal(errFakeUnknown)).Retriable(), true)
	equal(t, "own delay, and the shared one", []time.Duration{refusedBacklog.after(5).RetryAfter, refusedBacklog.RetryAfter}, []time.Duration{5, time.Second})
}

// A held partition refuses new packets and answers resends, also where actors are scarce.
func TestHoldRefusesOnlyNewPackets(t *testing.T) {
	atDesk(t, func(s *deskSettings) { s.relay.MaxActors = 1 }, func(t *testing.T, d *desk) {
		p, first, second := d.partition("r"), position("r", "p", 1, 1, "x"), position("r", "p", 1, 2, "x")
		d.publish(first)
		for reason, why := range map[string]*Refusal{"disk": RefusalDisk(7, p.Behind()), "snapshot": RefusalSnapshot(7)} {
			pass(0)
			p.Hold(func() *Refusal { return why })
			equal(t, "resend", d.publish(first)[0], answered{repo: "r", seq: 1, duplicate: true})
			for _, a := range d.publish(second, second) {
				equal(t, "refused", a.refusal != nil && a.refusal.Retriable(), true)
			}
			equal(t, "new packet", d.publish(second)[0].refusal, why)
			equal(t, "delay", why.RetryAfter, 7)
			equal(t, "names the group", strings.Contains(why.Message, `"g"`), reason == "disk")
			equal(t, "counted", gather(t, d.registry)["waystation_refusals_total reason="+reason], 2)
		}
		p.Hold(nil)
		equal(t, "afterwards", d.publish(second)[0], answered{repo: "r", seq: 2})
	})
}

func TestFullBacklogNamesTheSlowestGroup(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		d.configure(func(c *repository.Config) { c.BacklogPackets = 2 })
		d.group("h", nil)
		for _, full := range []bool{false, true} {
			d.send("r", 1)
			equal(t, "full", must(d.service.Repository(t.Context(), "r")).Full, full)
		}
		names := func(group string) {
			t.Helper()
			if r := d.publish(plain("r", "x"))[0].refusal; r == nil || !strings.Contains(r.Message, group) {
				t.Errorf("%v does not name %s", r, group)
			}
		}
		names(`"g"`)
		names("r: the repository's backlog is full (the cluster has --backlog-packets 2,")
		w := d.open(SessionConfig{})
		w.allDone(w.take(2))
		names(`"g"`) // remembered
		pass(5 * time.Second)
		names(`"h"`)
		size := must(d.service.Repository(t.Context(), "r")).BacklogBytes
		for _, room := range []uint64{0, size/2 - 1, size / 2} { // it has two packets
			d.configure(func(c *repository.Config) { c.BacklogBytes = size + room })
			equal(t, "full of bytes", must(d.service.Repository(t.Context(), "r")).Full, room < size/2)
		}
	})
	p := must(newPartition(&Relay{}, 0, newState()))
	for i := range 1025 {
		_ = p.refuseBacklog(fmt.Append(nil, i), 1, 1)
	}
	equal(t, "memory is bounded", len(p.loop.behind) <= 1024, true)
}

func TestOnlyOldRepositoriesKeepOddNames(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		const old, late = "e\u0301", "a\u0301"
		d.configure(func(c *repository.Config) { c.FeatureLevel = repository.LevelCorrected - 1 })
		d.send(old, 1)
		equal(t, "before the level", must(d.relay.Spelling(late)), repository.SpellingOpen)
		d.configure(func(*repository.Config) {})
		d.send(old, 1)
		equal(t, "new name", d.publish(plain(late, "x"))[0].refusal, refusedSpelling)
		equal(t, "old name", must(d.relay.Spelling(old)), repository.SpellingTaken)
		equal(t, "new name", must(d.relay.Spelling(late)), repository.SpellingClosed)
	})
}

func TestOverloadNamesRepositoryAndFlag(t *testing.T) {
	atDesk(t, func(s *deskSettings) { s.relay.MailboxPackets = 1 }, func(t *testing.T, d *desk) {
		busy := make(chan struct{})
		d.relay.onPacket = func(string, any) { <-busy }
		sink := newSink(t)
		d.offer(sink, 0, plain("r", "x"))
		d.offer(sink, 1, plain("r", "x"))
		close(busy)
		d.publish(plain("", "invalid, which is no overload"))
		const want = "r: the repository's mailbox is full (--mailbox-packets, --mailbox-bytes); send again later"
		equal(t, "refusal", sink.await(1).refusal.Message, want)
		equal(t, "overloads", d.relay.Overloads(), []Overload{{"mailbox", 1, want}})
	})
}
