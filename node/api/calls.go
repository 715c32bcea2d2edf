package api

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/messages/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/messages/wire"
)

// Calls are the calls of the API, behind both transports.
type Calls struct {
	relay           Relay
	delivery        Delivery
	cluster         Cluster
	health          *Health
	limits          wire.Limits
	unread          unreadAnswers
	log             *slog.Logger
	responses       *responseLimiter // nil: no bound
	workerConflicts workerConflicts
	overloads       overloadCounter

	// Memory that workers' streams use again: of *[]delivery.Delivery, and of the messagePool that these
	// make, *[]byte.
	deliveryPool, messagePool sync.Pool
}

// NewCalls returns the calls over what a node has.
func NewCalls(relay Relay, delivery Delivery, cluster Cluster, health *Health, limits wire.Limits) *Calls {
	return &Calls{relay: relay, delivery: delivery, cluster: cluster, health: health, limits: limits, unread: unreadAnswers{threshold: unreadThreshold}, log: slog.New(slog.DiscardHandler)}
}

// LogTo has the calls log what only the node's operator can mend. It must be called before the first call.
func (c *Calls) LogTo(log *slog.Logger) { c.log = log }

// checkNotDraining refuses new work while the node goes away.
func (c *Calls) checkNotDraining() error {
	select {
	case <-c.health.Draining():
		return errDraining
	default:
		return nil
	}
}

// maxListLen bounds settlements, leases and the like in one unary request.
const maxListLen = 10_000

// pull answers a PullResponse. A drain ends its waiting.
func (c *Calls) pull(ctx context.Context, q *waystationv1.PullRequest) (*codec.Raw, error) {
	if err := c.checkNotDraining(); err != nil {
		return nil, err
	}
	waitCtx, done := c.untilDrain(ctx)
	defer done()
	list, err := c.delivery.Pull(waitCtx, delivery.PullConfig{
		Group: q.GetGroup(), Max: q.GetMax(), WaitMs: q.GetWaitMs(), LeaseMs: q.GetLeaseMs(), Worker: q.GetWorker(), Variant: q.GetVariant(),
	})
	if err != nil {
		if ctx.Err() == nil && waitCtx.Err() != nil {
			return nil, errDraining
		}
		return nil, err
	}
	b := make([]byte, 0, deliveriesSize(list))
	for i := range list {
		v := DeliveryView(&list[i])
		b = wire.AppendDelivery(b, &v)
	}
	return &codec.Raw{Bytes: b}, nil
}

func (c *Calls) settle(ctx context.Context, q *waystationv1.SettleRequest) (*waystationv1.SettleResponse, error) {
	if len(q.GetSettlements()) > maxListLen {
		return nil, invalid("settlements", "are too many: at most 10,000 in one request")
	}
	outcomes, err := c.delivery.Settle(ctx, q.GetGroup(), settlementsOf(q.GetSettlements()))
	if err != nil {
		return nil, err
	}
	out := &waystationv1.SettleResponse{Results: make([]*waystationv1.SettlementResult, len(outcomes))}
	for i := range outcomes {
		out.Results[i] = settlementResult(&outcomes[i])
	}
	return out, nil
}

func (c *Calls) renew(ctx context.Context, q *waystationv1.RenewRequest) (*waystationv1.RenewResponse, error) {
	if len(q.GetLeases()) > maxListLen {
		return nil, invalid("leases", "are too many: at most 10,000 in one request")
	}
	outcomes, err := c.delivery.Renew(ctx, q.GetGroup(), leaseRefsOf(q.GetLeases()))
	if err != nil {
		return nil, err
	}
	out := &waystationv1.RenewResponse{Results: make([]*waystationv1.RenewResult, len(outcomes))}
	for i := range outcomes {
		out.Results[i] = renewResult(&outcomes[i])
	}
	return out, nil
}

func (c *Calls) openProducer(ctx context.Context, q *waystationv1.OpenProducerRequest) (*waystationv1.OpenProducerResponse, error) {
	if err := c.checkNotDraining(); err != nil {
		return nil, err
	}
	epoch, err := c.cluster.OpenProducer(ctx, q.GetProducer())
	if err != nil {
		return nil, err
	}
	return &waystationv1.OpenProducerResponse{Producer: q.GetProducer(), Epoch: epoch}, nil
}

// timeOf is a time of milliseconds since the Unix epoch.
func timeOf(ms int64) time.Time { return time.UnixMilli(ms) }

// timestampOf is the same for messages; nil for 0, which is no time.
func timestampOf(ms int64) *timestamppb.Timestamp {
	if ms == 0 {
		return nil
	}
	return timestamppb.New(timeOf(ms))
}

// unixMs is the other way round: 0 for none.
func unixMs(t *timestamppb.Timestamp) int64 {
	if t == nil {
		return 0
	}
	return t.AsTime().UnixMilli()
}
