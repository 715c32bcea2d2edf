package client

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestHangingSeedsAreTriedOneDelayApart(t *testing.T) {
	var mu sync.Mutex
	dialedAfter := map[string]time.Duration{}
	testkit.Bubble(t, func(t *testing.T) {
		start := time.Now()
		hang := WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			mu.Lock()
			dialedAfter[addr] = time.Since(start) // keep the last dial, because the first dial of each address is only a probe
			mu.Unlock()
			<-ctx.Done()
			return nil, ctx.Err()
		})
		c, err := Dial(t.Context(), "a:1,b:1,c:1", hang, WithConnections(1))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 3*parallelDialDelay)
		defer cancel()
		if _, err := c.Publish(ctx, &Packet{RepoID: "r"}); err == nil {
			t.Error("published without a node")
		}
	})
	testkit.Equal(t, "last dials", slices.Sorted(maps.Values(dialedAfter)), []time.Duration{0, parallelDialDelay, 2 * parallelDialDelay})
}
