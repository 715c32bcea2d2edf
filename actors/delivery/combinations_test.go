package delivery

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/query"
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
			actorstest.Equal(t, fmt.Sprintf("%#v", q), actorstest.CodeOf(call(q)), "INVALID_ARGUMENT "+field)
		}
	}
}

func TestValidFieldsHideNoInvalidOne(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		const bad = "\xff"
		ctx, s := t.Context(), d.service
		for _, call := range []func(query.DeadLetterQuery) error{
			func(q query.DeadLetterQuery) error { _, _, err := d.queries.DeadLetters(ctx, q); return err },
			func(q query.DeadLetterQuery) error {
				return actorstest.ErrOf(d.queries.RedriveOrDiscard(ctx, query.DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: q}))
			},
		} {
			refusesEach(t, query.DeadLetterQuery{Group: "g"}, query.DeadLetterQuery{Repo: "r", Reason: "expired", Limit: 1, Cursor: "0.", SinceMs: 1, UntilMs: 2, Packets: true},
				map[string]query.DeadLetterQuery{
					"group": {Group: bad}, "repo_id": {Repo: bad}, "reason": {Reason: "expird"}, "limit": {Limit: 1001},
					"cursor": {Cursor: "0.x"}, "since": {SinceMs: 3, UntilMs: 2},
				}, call)
			for _, cursor := range []string{"0", "x.", "1."} { // r is in partition 0
				actorstest.Equal(t, cursor, actorstest.CodeOf(call(query.DeadLetterQuery{Group: "g", Repo: "r", Cursor: cursor})), "INVALID_ARGUMENT cursor")
			}
		}
		refusesEach(t, SessionConfig{Group: "g"},
			SessionConfig{Worker: "w", Name: "n", LeaseMs: 1000, Credit: 1, Weight: 1, OnDemand: true, KnownGroup: true, Anonymous: true, Description: &WorkerDescription{}, Variant: "v"},
			map[string]SessionConfig{
				"worker": {Worker: bad}, "name": {Name: bad}, "lease_ms": {LeaseMs: 1}, "variant": {Variant: bad}, "version": {Description: &WorkerDescription{Version: bad}},
			}, func(c SessionConfig) error { return actorstest.ErrOf(s.Open(ctx, c)) })
		refusesEach(t, WorkerDescription{}, WorkerDescription{Name: "n", Version: "v", HeartbeatMs: 1000, Pulls: true, Metadata: map[string]string{"k": "v"}},
			map[string]WorkerDescription{"version": {Version: bad}, "heartbeat_ms": {HeartbeatMs: 1}, "metadata": {Metadata: map[string]string{"k": bad}}},
			func(w WorkerDescription) error {
				return actorstest.ErrOf(s.Open(ctx, SessionConfig{Group: "g", Description: &w}))
			})
		refusesEach(t, PullConfig{Group: "g"}, PullConfig{Max: 1, WaitMs: 1, LeaseMs: 1000, Worker: "w", Variant: "v"},
			map[string]PullConfig{
				"group": {Group: bad}, "max": {Max: 1025}, "wait_ms": {WaitMs: 60_001}, "lease_ms": {LeaseMs: 1}, "worker": {Worker: bad}, "variant": {Variant: bad},
			}, func(c PullConfig) error { return actorstest.ErrOf(s.Pull(ctx, c)) })
		refusesEach(t, query.ResultQuery{Group: "g", Repo: "r", ID: "1"}, query.ResultQuery{Seq: 1, OrSequence: true, WaitMs: 1, AllowEmpty: true},
			map[string]query.ResultQuery{"group": {Group: bad}, "repo_id": {Repo: bad}, "wait_ms": {WaitMs: 60_001}},
			func(q query.ResultQuery) error { return actorstest.ErrOf(d.queries.Result(ctx, q)) })
		refusesEach(t, Settlement{Repo: "r", Seq: 1, Token: 1, Outcome: OutcomeRetry}, Settlement{Error: "e", RetryAfterMs: 1, Uncharged: true},
			map[string]Settlement{"repo_id": {Repo: bad}, "error": {Error: bad}, "result": {Result: []byte{1}}, "retry_after_ms": {RetryAfterMs: 1e8}},
			func(x Settlement) error { return actorstest.Must(s.Settle(ctx, "g", []Settlement{x}))[0].Refusal })
	})
}

// Listing and discarding select the same dead letters, under every combination of filters.
func TestDeadFiltersCombine(t *testing.T) {
	for mask := range 48 {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			repos := d.makeDeadLetters()
			all, _, _ := d.queries.DeadLetters(t.Context(), query.DeadLetterQuery{Group: "g"})
			q, want := query.DeadLetterQuery{Group: "g", Reason: []string{"", "rejected", "expired"}[mask/16]}, "012345"
			for i, filter := range []struct {
				query.DeadLetterQuery
				excludes string
			}{{query.DeadLetterQuery{Repo: repos[1]}, "012"}, {query.DeadLetterQuery{SinceMs: all[4].AtMs}, "0123"}, {query.DeadLetterQuery{UntilMs: all[4].AtMs}, "5"}, {query.DeadLetterQuery{Limit: 1}, ""}} {
				if mask>>i&1 == 1 {
					q, want = overlay(q, filter.DeadLetterQuery, -1), strings.Trim(want, filter.excludes)
				}
			}
			if q.Reason == "expired" {
				want = ""
			}
			actorstest.Equal(t, fmt.Sprint("listed by ", q), strings.ReplaceAll(d.deadPages(q), " ", ""), want)
			for range 9 {
				if q.Cursor = actorstest.Must(d.queries.RedriveOrDiscard(t.Context(), query.DeadLetterCommand{Action: repository.DeadDiscard, DeadLetterQuery: q})).Next; q.Cursor == "" {
					break
				}
			}
			actorstest.Equal(t, fmt.Sprint("left by ", q), d.deadPages(query.DeadLetterQuery{}), strings.Replace("012345", want, "", 1))
		})
	}
}

func TestWorkerFiltersCombine(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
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
				actorstest.Equal(t, group+" after "+after, []any{got, more}, []any{want[:min(len(want), 2)], len(want) > 2})
			}
		}
	})
}
