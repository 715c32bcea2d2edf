package drive

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// staleTokenProbe checks from time to time that the relay refuses an old lease token.
type staleTokenProbe struct {
	raw    *rawClient
	group  string
	nextAt atomic.Int64
	// attempts counts the settlements that were sent with an old lease token and got an answer.
	attempts atomic.Int64
}

const (
	probeInterval = 50 * time.Millisecond
	probeTimeout  = 2 * time.Second
)

// due reports whether it is time for another probe. Only one concurrent caller gets true.
func (p *staleTokenProbe) due(now time.Duration) bool {
	next := p.nextAt.Load()
	return int64(now) >= next && p.nextAt.CompareAndSwap(next, int64(now+probeInterval))
}

// settleWithOldToken settles a delivery with an old token while its lease is held under a newer
// one. It reports whether the relay accepted the settlement.
func (p *staleTokenProbe) settleWithOldToken(ctx context.Context, d *client.Delivery, oldToken uint64) bool {
	// gRPC stops reconnecting only when the context ends.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	api, at := p.raw.api()
	resp, err := api.Settle(ctx, &waystationv1.SettleRequest{
		Group: p.group,
		Settlements: []*waystationv1.Settlement{{
			RepoId: d.RepoID, Sequence: d.Sequence, LeaseToken: oldToken, Outcome: waystationv1.Outcome_DONE,
		}},
	})
	if err != nil {
		p.raw.failOver(at)
		return false
	}
	if len(resp.GetResults()) != 1 {
		return false
	}
	p.attempts.Add(1)
	return resp.GetResults()[0].GetError() == nil
}
