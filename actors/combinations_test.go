package actors

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/repository"
)

// overlay copies the fields of from that are set, and whose bit is in mask.
func overlay[T any](to, from T, mask int) T {
	v := reflect.ValueOf(from)
	for i := range v.NumField() {
		if mask>>i&1 == 1 && !v.Field(i).IsZero() {
			reflect.ValueOf(&to).Elem().Field(i).Set(v.Field(i))
		}
	}
	return to
}

// refusesEach checks that each bad field is refused with none, each one, and all of the optional fields set.
func refusesEach[T any](t *testing.T, required, optional T, bad map[string]T, call func(T) error) {
	t.Helper()
	masks := []int{0, -1}
	for i := range reflect.TypeFor[T]().NumField() {
		masks = append(masks, 1<<i)
	}
	for _, mask := range masks {
		for field, b := range bad {
			q := overlay(overlay(required, optional, mask), b, -1)
			equal(t, fmt.Sprintf("%#v", q), verdictOf(call(q)), "INVALID_ARGUMENT "+field)
		}
	}
}

func TestValidFieldsHideNoInvalidOne(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		const bad = "\xff"
		ctx, s := t.Context(), d.service
		for _, call := range []func(DeadQuery) error{
			func(q DeadQuery) error { _, _, err := s.DeadLetters(ctx, q); return err },
			func(q DeadQuery) error {
				return errOf(s.EndDead(ctx, DeadOrder{Action: repository.DeadDiscard, DeadQuery: q}))
			},
		} {
			refusesEach(t, DeadQuery{Group: "g"}, DeadQuery{Repo: "r", Reason: "expired", Limit: 1, Cursor: "0.", SinceMs: 1, UntilMs: 2, Packets: true},
				map[string]DeadQuery{
					"group": {Group: bad}, "repo_id": {Repo: bad}, "reason": {Reason: "expird"}, "limit": {Limit: 1001},
					"cursor": {Cursor: "0.x"}, "since": {SinceMs: 3, UntilMs: 2},
				}, call)
			for _, cursor := range []string{"0", "x.", "1."} { // r is in partition 0
				equal(t, cursor, verdictOf(call(DeadQuery{Group: "g", Repo: "r", Cursor: cursor})), "INVALID_ARGUMENT cursor")
			}
		}
		refusesEach(t, SessionConfig{Group: "g"},
			SessionConfig{Worker: "w", Name: "n", LeaseMs: 1000, Credit: 1, Weight: 1, Ask: true, Existing: true, Anonymous: true, Self: &WorkerSelf{}, Variant: "v"},
			map[string]SessionConfig{
				"worker": {Worker: bad}, "name": {Name: bad}, "lease_ms": {LeaseMs: 1}, "variant": {Variant: bad}, "version": {Self: &WorkerSelf{Version: bad}},
			}, func(c SessionConfig) error { return errOf(s.Open(ctx, c)) })
		refusesEach(t, WorkerSelf{}, WorkerSelf{Name: "n", Version: "v", HeartbeatMs: 1000, Pulls: true, Metadata: map[string]string{"k": "v"}},
			map[string]WorkerSelf{"version": {Version: bad}, "heartbeat_ms": {HeartbeatMs: 1}, "metadata": {Metadata: map[string]string{"k": bad}}},
			func(w WorkerSelf) error { return errOf(s.Open(ctx, SessionConfig{Group: "g", Self: &w})) })
		refusesEach(t, PullConfig{Group: "g"}, PullConfig{Max: 1, WaitMs: 1, LeaseMs: 1000, Worker: "w", Variant: "v"},
			map[string]PullConfig{
				"group": {Group: bad}, "max": {Max: 1025}, "wait_ms": {WaitMs: 60_001}, "lease_ms": {LeaseMs: 1}, "worker": {Worker: bad}, "variant": {Variant: bad},
			}, func(c PullConfig) error { return errOf(s.Pull(ctx, c)) })
		refusesEach(t, ResultQuery{Group: "g", Repo: "r", ID: "1"}, ResultQuery{Seq: 1, OrNumber: true, WaitMs: 1, Empty: true},
			map[string]ResultQuery{"group": {Group: bad}, "repo_id": {Repo: bad}, "wait_ms": {WaitMs: 60_001}},
			func(q ResultQuery) error { return errOf(s.Result(ctx, q)) })
		refusesEach(t, Settlement{Repo: "r", Seq: 1, Token: 1, Outcome: OutcomeRetry}, Settlement{Error: "e", RetryAfterMs: 1, Uncharged: true},
			map[string]Settlement{"repo_id": {Repo: bad}, "error": {Error: bad}, "result": {Result: []byte{1}}, "retry_after_ms": {RetryAfterMs: 1e8}},
			func(x Settlement) error { return must(s.Settle(ctx, "g", []Settlement{x}))[0].Refusal })
	})
}

// Listing and discarding select the same dead letters, under every combination of filters.
func TestDeadFiltersCombine(t *testing.T) {
	for mask := range 48 {
		atDesk(t, nil, func(t *testing.T, d *desk) {
			repos := d.bury()
			all, _, _ := d.service.DeadLetters(t.Context(), DeadQuery{Group: "g"})
			q, want := DeadQuery{Group: "g", Reason: []string{"", "rejected", "expired"}[mask/16]}, "012345"
			for i, filter := range []struct {
				DeadQuery
				excludes string
			}{{DeadQuery{Repo: repos[1]}, "012"}, {DeadQuery{SinceMs: all[4].AtMs}, "0123"}, {DeadQuery{UntilMs: all[4].AtMs}, "5"}, {DeadQuery{Limit: 1}, ""}} {
				if mask>>i&1 == 1 {
					q, want = overlay(q, filter.DeadQuery, -1), strings.Trim(want, filter.excludes)
				}
			}
			if q.Reason == "expired" {
				want = ""
			}
			equal(t, fmt.Sprint("listed by ", q), strings.ReplaceAll(d.deadPages(q), " ", ""), want)
			for range 9 {
				if q.Cursor = must(d.service.EndDead(t.Context(), DeadOrder{Action: repository.DeadDiscard, DeadQuery: q})).Next; q.Cursor == "" {
					break
				}
			}
			equal(t, fmt.Sprint("left by ", q), d.deadPages(DeadQuery{}), strings.Replace("012345", want, "", 1))
		})
	}
}

func TestWorkerFiltersCombine(t *testing.T) {
	atDesk(t, nil, func(t *testing.T, d *desk) {
		all := []string{"ga", "gb", "ha", "hb"}
		for _, x := range all {
			d.open(SessionConfig{Group: x[:1], Worker: x[1:]})
		}
		for _, group := range []string{"", "g", "h"} {
			for i, after := range all {
				want := slices.DeleteFunc(slices.Clone(all[i+1:]), func(x string) bool { return !strings.HasPrefix(x, group) })
				list, more := d.service.Workers(WorkerQuery{Group: group, AfterGroup: after[:1], AfterName: after[1:], Limit: 2})
				got := []string{}
				for _, w := range list {
					got = append(got, w.Group+w.Name)
				}
				equal(t, group+" after "+after, []any{got, more}, []any{want[:min(len(want), 2)], len(want) > 2})
			}
		}
	})
}
