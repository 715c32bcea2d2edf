package clienttest_test

import (
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
)

// answerAll settles a number of packets in the group "g", each with a result.
func answerAll(t *testing.T, c *client.Client, packets int) {
	for range packets {
		handle := func(_ context.Context, d *client.Delivery) error { d.SetResult([]byte("result")); return nil }
		testkit.NoError(t, c.Work(t.Context(), "g", handle, client.WithMaxPackets(1), client.WithRepos("*")))
	}
}

func TestIDEndsWithItsWindowWhateverBecomesOfThePacket(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		c := clienttest.New(t).Client(t)
		publish := func() []any {
			r := testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "r", IDByContent: true, IDWindow: time.Minute}))
			return []any{int(r.Sequence), r.Duplicate}
		}
		testkit.Equal(t, "the first", publish(), []any{1, false})
		time.Sleep(59 * time.Second)
		testkit.Equal(t, "within the window", publish(), []any{1, true})
		time.Sleep(2 * time.Second)
		testkit.Equal(t, "while the first waits", publish(), []any{2, false})
		time.Sleep(3 * time.Minute)
		answerAll(t, c, 2)
		testkit.Equal(t, "after a result", publish(), []any{3, false})

		p := &client.Packet{RepoID: "other", PacketID: "id", IDWindow: time.Minute}
		testkit.Must(c.Publish(t.Context(), p))
		time.Sleep(3 * time.Minute)
		testkit.Must(c.Cancel(t.Context(), "other", 1))
		testkit.Equal(t, "a duplicate after a cancel", testkit.Must(c.Publish(t.Context(), p)).Duplicate, false)
	})
}
