package route

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/testkit"
)

func TestFrameKeepsItsPacketsWhenItGrows(t *testing.T) {
	l := &forwardLink{r: &Router{cfg: DefaultConfig(), buffers: codec.NewPoisonedPool()}}
	var got, want []byte
	for i := range 1000 {
		raw := bytes.Repeat([]byte{byte(i)}, 100)
		l.appendToFrame(packetOrigin{}, raw)
		want = append(append(want, 0x0a, 100), raw...)
	}
	for _, f := range l.frames {
		got = append(got, *f.buf...)
	}
	testkit.Equal(t, "intact", bytes.Equal(got, want), true)
}

func TestEmptyPullReturnsWhyItEnded(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		out, _ := c.pull(ctx, delivery.PullConfig{WaitMs: 60_000})
		cancel()
		out.expect(t, "canceled", 0, context.Canceled)
		out, subs := c.pull(t.Context(), delivery.PullConfig{WaitMs: 60_000})
		subs[0].End(refusalWith(refuse.CodeNotFound))
		subs[0].cfg.Notify()
		out.expect(t, "group deleted", 0, refusalWith(refuse.CodeNotFound))
	})
}

func TestStopEndsTheWaitForAResult(t *testing.T) {
	withStubs(t, func(t *testing.T, c *stubCluster) {
		c.lead("a", "b", "")
		begin := time.Now()
		time.AfterFunc(time.Second, func() { _ = c.r.Stop(t.Context()) })
		_, err := c.r.Result(t.Context(), query.ResultQuery{Repo: c.repos[2], WaitMs: 60_000})
		testkit.Equal(t, "failed, after", []any{err != nil, time.Since(begin)}, []any{true, time.Second})
	})
}
