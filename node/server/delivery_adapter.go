package server

import (
	"context"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/node/api"
)

// localDelivery implements api.Delivery for the partitions that this node leads. It returns sessions
// as an interface, so that the API's tests need no partitions.
type localDelivery struct {
	*delivery.Service
	*query.Handler
}

// Open implements api.Delivery.
func (d localDelivery) Open(ctx context.Context, cfg delivery.SessionConfig) (api.Session, error) {
	s, err := d.Service.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return s, nil
}
