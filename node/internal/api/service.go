package api

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/apispec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// Each API call is served by the method with the same name. These types collect the methods by embedding. If Calls and another part both
// have a method, the method of Calls is used, because the other parts are embedded one level deeper.
type (
	// service serves the calls that other nodes may forward to this node.
	service struct {
		*Calls
		clusterCalls
	}
	clusterCalls struct {
		Cluster
		Unimplemented
	}
	// managedService serves all calls, including the management calls.
	managedService struct {
		*Calls
		managementCalls
	}
	managementCalls struct{ waystationv1.WaystationServer }
)

// Unimplemented answers every API call with "unimplemented". It is a wrapper because Go prefers the methods of less deeply embedded types, so real handlers win.
type Unimplemented struct {
	waystationv1.UnimplementedWaystationServer
}

// SetManagement adds the management calls. If Calls has no method for a call, m serves that call, and takes the namespace from
// the context. The DemandMeter serves KEDA's scaler, and may be nil. SetManagement must be called before the first API call.
func (c *Calls) SetManagement(m waystationv1.WaystationServer, demand DemandMeter) {
	c.management, c.demand, c.service = m, demand, managedService{c, managementCalls{m}}
}

// Invoke serves a unary call for an admitted caller. The read function must fill in the request. Invoke records the
// request and its outcome for the audit.
func (c *Calls) Invoke(ctx context.Context, call *apispec.Call, read func(request proto.Message) error) (proto.Message, error) {
	result, err := c.handlers[call.Name](c.service, ctx, func(into any) error {
		request, _ := into.(proto.Message)
		if err := read(request); err != nil {
			return err
		}
		access.Note(ctx, request)
		return c.useLongName(ctx, request)
	}, nil)
	response, _ := result.(proto.Message)
	if response != nil && call.GetAuditOutcome() != "" {
		access.NoteOutcome(ctx, call.AuditOutcome(response))
	}
	return response, err
}

// generatedHandlers maps each call's name to its generated handler, which decodes the request and calls the method.
func generatedHandlers() map[string]grpc.MethodHandler {
	handlers := map[string]grpc.MethodHandler{}
	for _, m := range waystationv1.Waystation_ServiceDesc.Methods {
		handlers[m.MethodName] = m.Handler
	}
	return handlers
}
