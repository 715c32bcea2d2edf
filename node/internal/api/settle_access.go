package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/node/internal/access"
)

// admitSettlements checks the permissions and the rate limit for settlements that publish follow-up packets. The rate limit may delay it
// briefly. It returns the admitted settlements in order, and a reply for each refused settlement. Each reply has the settlement's index.
func (c *Calls) admitSettlements(ctx context.Context, list []delivery.Settlement, order settleOrder) (admitted []delivery.Settlement, refused []delivery.SettleReply) {
	first := 0
	for len(order) == 0 && first < len(list) && len(list[first].Next)+len(list[first].CancelTimers) == 0 {
		first++
	}
	if first == len(list) {
		return list, nil
	}
	admitted, deadline := slices.Clone(list[:first]), time.Now().Add(maxRequestWait)
	order.forgetOld()
	for i := first; i < len(list); i++ {
		x := &list[i]
		if err := order.admit(x, func() error { return c.admitNext(ctx, x, deadline) }); err != nil {
			refused = append(refused, delivery.SettleReply{Index: i, Repo: x.Repo, Seq: x.Seq, Refusal: ErrorOf(err)})
		} else {
			admitted = append(admitted, *x)
		}
	}
	return admitted, refused
}

// admitNext applies the permission checks and rate limits of publishing to the follow-up packets in a settlement.
func (c *Calls) admitNext(ctx context.Context, x *delivery.Settlement, deadline time.Time) error {
	if len(x.Next)+len(x.CancelTimers) == 0 {
		return nil
	}
	caller := access.FromContext(ctx)
	if err := checkTargets(caller, x); err != nil {
		return err
	}
	if !caller.Share().Rated() {
		return nil
	}
	bytes := 0
	for _, p := range x.Next {
		bytes += proto.Size(p)
	}
	return c.awaitRate(ctx, caller, len(x.Next), bytes, bytes, time.Until(deadline), nil)
}

// checkTargets checks that the caller may publish to each repository in which a settlement publishes a packet, or cancels a timer.
func checkTargets(caller *access.Caller, x *delivery.Settlement) error {
	own := len(x.CancelTimers) > 0
	for _, p := range x.Next {
		if !actors.IsSend(x.Repo, p) {
			own = true
		} else if err := caller.CheckNext(p.GetRepoId()); err != nil {
			return err
		}
	}
	if own {
		return caller.CheckNext(x.Repo)
	}
	return nil
}

// settleAdmitted applies the settlements that the caller may make, and refuses the others. The replies are in the order of the list.
func (c *Calls) settleAdmitted(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	admitted, refused := c.admitSettlements(ctx, list, nil)
	replies, err := c.delivery.Settle(ctx, group, admitted)
	if err != nil {
		return nil, err
	}
	for _, x := range refused { // the indexes ascend, so all earlier replies are already in place
		replies = slices.Insert(replies, x.Index, x)
	}
	return replies, nil
}
