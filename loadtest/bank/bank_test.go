package bank

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

// Each case imitates a fault of the product between two audits.
func TestBankNoticesAWrongEffect(t *testing.T) {
	publish := func(p client.Packet) func(context.Context, *client.Client) error {
		p.RepoID, p.Content = "account/1", message{ID: "t1", Payer: "account/0", Payee: "account/1", Number: 1, Deadline: time.Unix(1, 0)}.encode()
		return func(ctx context.Context, c *client.Client) error { return testkit.ErrorOf(c.Publish(ctx, &p)) }
	}
	for want, fault := range map[string]func(context.Context, *client.Client) error{
		"a send was lost, repeated or overtaken": publish(client.Packet{Kind: kindCredit}),
		"the timer was cancelled or replaced":    publish(client.Packet{Kind: kindTimeout}),
		"a timer waits":                          publish(client.Packet{Kind: kindTimeout, TimerIn: time.Hour}),
		"has ended only 0 of": func(ctx context.Context, c *client.Client) error {
			return c.SetState(ctx, group, "account/1", []byte("{}"))
		},
		"the sum is 2001": func(ctx context.Context, c *client.Client) error {
			state := testkit.Must(c.State(ctx, group, "account/1"))
			balance := testkit.Must(decodeAccount(state)).Balance
			return c.SetState(ctx, group, "account/1", []byte(strings.Replace(string(state), fmt.Sprint(balance), fmt.Sprint(balance+1), 1)))
		},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			c := clienttest.New(t).Client(t)
			var worker sync.WaitGroup
			defer worker.Wait()
			ctx, stop := context.WithCancelCause(t.Context())
			defer stop(nil)
			b := testkit.Must(Open(ctx, Config{Teller: c, Accounts: 2, Rate: 10, Violate: func(format string, args ...any) { stop(fmt.Errorf(format, args...)) }}))
			worker.Go(func() { _ = b.Work(ctx, c, false) })
			ordering, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			b.Order(ctx, ordering.Done(), rand.New(rand.NewPCG(1, 1)))
			b.Audit(ctx)
			testkit.NoError(t, context.Cause(ctx))

			_ = fault(ctx, c) // the violation may end the call
			time.Sleep(time.Minute)
			b.Audit(ctx)
			if got := fmt.Sprint(context.Cause(ctx)); !strings.Contains(got, want) {
				t.Errorf("got %s, want %q", got, want)
			}
		})
	}
}
