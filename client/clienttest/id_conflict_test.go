package clienttest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

func order(repo, kind string) client.Packet {
	return client.Packet{RepoID: repo, PacketID: "order-17", Kind: kind}
}

func (a *actorTest) noteKinds() {
	a.work(func(_ context.Context, d *client.Delivery) error {
		a.note("%s", d.Kind)
		return nil
	})
}

func TestIDConflictHoldsUpNoLaterPacket(t *testing.T) {
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		packets := []client.Packet{order("r", "email"), order("r", "invoice"), {RepoID: "r", Kind: "later"}, order("r", "email")}
		errs := make([]error, len(packets))
		for i := range packets {
			testkit.NoError(a.t, a.c.PublishAsync(a.t.Context(), &packets[i], func(_ client.Receipt, err error) { errs[i] = err }))
		}
		a.noteKinds()
		a.after(time.Minute, "email", "later")
		testkit.IsError(a.t, "the invoice", errs[1], client.ErrIDConflict)
		testkit.Equal(a.t, "the others", []error{errs[0], errs[2], errs[3]}, make([]error, 3))
	})
}

func TestBatchEndsAtAnIDConflict(t *testing.T) {
	withActors(t, client.GroupSettings{}, func(a *actorTest) {
		receipts, err := a.c.PublishBatch(a.t.Context(), []*client.Packet{new(order("r", "email")), new(order("r", "invoice")), {RepoID: "r", Kind: "later"}})
		testkit.IsError(a.t, "batch", err, client.ErrIDConflict)
		testkit.Equal(a.t, "receipts", len(receipts), 1)
		a.noteKinds()
		a.after(time.Minute, "email")
	})
}

func TestUnorderedPacketHasIDConflicts(t *testing.T) {
	withActors(t, client.GroupSettings{Stateful: new(false)}, func(a *actorTest) {
		p := order("r", "email")
		p.Unordered = true
		a.publish(p, p)
		p.Kind = "invoice"
		testkit.IsError(a.t, "the invoice", testkit.ErrorOf(a.c.Publish(a.t.Context(), &p)), client.ErrIDConflict)
	})
}

func TestNextPacketWithATakenID(t *testing.T) {
	email, invoice := order("r", "email"), order("r", "invoice")
	dropped, timer, send := invoice, invoice, order("other", "invoice")
	dropped.FirstWins, timer.TimerIn = true, time.Second
	for name, x := range map[string]struct {
		sent  []client.Packet
		next  [][]client.Packet // of each step
		want  string            // the kinds that are handled, besides the steps
		fails bool
	}{
		"of a stored packet":        {[]client.Packet{email}, [][]client.Packet{{invoice}}, "email", true},
		"as a timer":                {[]client.Packet{email}, [][]client.Packet{{timer}}, "email", true},
		"within one settlement":     {nil, [][]client.Packet{{email, invoice}}, "", true},
		"within one lease":          {nil, [][]client.Packet{{email}, {invoice}}, "email", true},
		"as a resend":               {[]client.Packet{email}, [][]client.Packet{{email}}, "email", false},
		"with FirstWins":            {[]client.Packet{email}, [][]client.Packet{{dropped}}, "email", false},
		"in the target of the send": {[]client.Packet{order("other", "email")}, [][]client.Packet{{send}}, "email invoice", false},
	} {
		t.Run(name, func(t *testing.T) {
			settings := client.GroupSettings{Stateful: new(false), MaxAttempts: new(1), OrderPolicy: new("skip")}
			withActors(t, settings, func(a *actorTest) {
				a.publish(x.sent...)
				for i := range x.next {
					a.publish(client.Packet{RepoID: "r", Kind: "step", Content: []byte{byte(i)}})
				}
				a.work(func(_ context.Context, d *client.Delivery) error {
					if d.Kind == "step" {
						return d.Then(x.next[d.Content[0]]...)
					}
					a.note("%s", d.Kind)
					return nil
				})
				a.after(time.Minute, strings.Fields(x.want)...)
				failed := false
				for dead, err := range a.c.AllDeadLetters(a.t.Context(), client.DeadLetterQuery{Group: "g"}) {
					testkit.NoError(a.t, err)
					failed = strings.Contains(dead.LastError, `id_conflict: the id "order-17" belongs to`)
				}
				testkit.Equal(a.t, "the step has failed", failed, x.fails)
			})
		})
	}
}
