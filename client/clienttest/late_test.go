package clienttest_test

import (
	"context"
	"log"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
)

// Write notes the default logger's warnings about late effects.
func (a *actorTest) Write(line []byte) (int, error) {
	if text, call, _ := strings.Cut(string(line), "method="); strings.Contains(text, "after the handler returned") {
		a.note("%s", strings.TrimSpace(call))
	}
	return len(line), nil
}

func TestALateEffectIsDroppedWithOneWarning(t *testing.T) {
	defer log.SetOutput(log.Writer())
	handler := func(ctx context.Context, d *client.Delivery) error {
		if d.Kind == "cancelled" {
			<-ctx.Done()
		}
		effects := map[string]func(){
			"then":   func() { testkit.NoError(t, d.Then(client.Packet{RepoID: "other"})) },
			"state":  func() { d.SetState([]byte("late")) },
			"cancel": func() { testkit.NoError(t, d.CancelTimer("t")) },
		}
		time.AfterFunc(time.Second, func() {
			if first := effects[d.Kind]; first != nil {
				first()
			}
			for _, effect := range effects {
				effect()
			}
		})
		return nil
	}
	across := func(ctx context.Context, batch []*client.Delivery) ([]error, error) {
		return nil, handler(ctx, batch[0])
	}
	for name, work := range map[string]func(context.Context, *client.Client) error{
		"Work": func(ctx context.Context, c *client.Client) error { return c.Work(ctx, "g", handler) },
		"WithPacketTimeout": func(ctx context.Context, c *client.Client) error {
			return c.Work(ctx, "g", handler, client.WithPacketTimeout(time.Hour))
		},
		"WorkAcross": func(ctx context.Context, c *client.Client) error { return c.WorkAcross(ctx, "g", 1, 0, across) },
	} {
		t.Run(name, func(t *testing.T) {
			withActors(t, client.GroupSettings{}, func(a *actorTest) {
				log.SetOutput(a)
				a.background(func(ctx context.Context) error { return work(ctx, a.c) })
				a.publish(kinds("r", "then")...)
				a.after(time.Minute, "Then repo=r sequence=1")
				a.publish(kinds("r", "state")...)
				a.after(time.Minute, "SetState repo=r sequence=2")
				a.publish(kinds("r", "cancel", "cancelled")...)
				a.after(time.Minute, "CancelTimer repo=r sequence=3")
				testkit.NoError(a.t, a.c.DeleteGroup(a.t.Context(), "g"))
				a.after(time.Minute)
			})
		})
	}
}
