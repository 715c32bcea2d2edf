package delivery

import (
	"fmt"
	"time"

	"github.com/waystation/waystation/actors/refuse"
)

// refusedSettleTimeout answers a settlement that is in order and was not committed within SettleWait.
var refusedSettleTimeout = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: time.Second,
	Message: "the settlement was not committed in time, and may still be: settle again under the same token",
}

// explainTimeouts returns out, in which each unanswered settlement of list that waits for an earlier packet names that packet.
func (g *consumerGroup) explainTimeouts(list []Settlement, out []SettleReply) []SettleReply {
	for i := range list {
		if out[i].Refusal != refusedSettleTimeout {
			continue
		}
		if seq := g.firstUnsettled(&list[i]); seq != 0 {
			out[i].Refusal = &refuse.Refusal{
				Code: refuse.CodeUnavailable, Field: "sequence", RetryAfter: time.Second, Expected: seq,
				Message: fmt.Sprintf("packet %d of this lease is not settled yet, and %d takes effect only after it: settle %[1]d, then send this settlement again to confirm it",
					seq, list[i].Seq),
			}
		}
	}
	return out
}

// firstUnsettled is the number of the first packet that has to be settled before x takes effect; 0 if there is none.
func (g *consumerGroup) firstUnsettled(x *Settlement) uint64 {
	l, _ := g.d.leaderOf(x.Repo).findLease(g.id, x.Repo)
	if l == nil || l.token != x.Token {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.batch.UnsettledBefore(x.Seq))
}
