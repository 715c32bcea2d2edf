package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/externalscaler"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// This file serves KEDA's external scaler. KEDA sends no headers of its own, so the key and the namespace are
// part of the request (scaler_trigger.go). Unlike all other calls, these are admitted after the request is read.

// DemandMeter measures demand in the whole cluster, and forecasts it.
type DemandMeter interface {
	// Measure returns how many of a group's repositories could be processed at once. If that number is unknown, it returns an error, not 0.
	// The group is in the namespace of ctx. If onlyActive is set, the result only has to show whether there is any work.
	Measure(ctx context.Context, group string, onlyActive bool) (*peerv1.GroupDemand, error)
	// Expect returns the highest demand that is forecast within the given duration from now, or 0 if there is no forecast.
	Expect(ctx context.Context, group string, ahead time.Duration) (uint64, error)
}

const (
	// scalerMetric needs no group's name: KEDA adds the trigger's index, and selects by the ScaledObject's name.
	scalerMetric = "waystation-demand"
	// A request is read before its key is known, so it must be small and arrive soon.
	maxScalerRequestBytes = 16 << 10
	scalerRequestWait     = 5 * time.Second
)

// scalerCall answers an admitted call.
type scalerCall func(stream grpc.ServerStream, t trigger) error

// registerScaler registers the scaler's methods as streams, for the reasons that Register gives.
func (g *GRPC) registerScaler(r grpc.ServiceRegistrar) {
	service := &externalscaler.ExternalScaler_ServiceDesc
	desc := &grpc.ServiceDesc{ServiceName: service.ServiceName, Metadata: service.Metadata, HandlerType: (*any)(nil)}
	add := func(name string, decode func([]byte) (trigger, error), call scalerCall) {
		desc.Streams = append(desc.Streams, grpc.StreamDesc{
			StreamName: name, ServerStreams: true, Handler: g.scalerHandler("/"+desc.ServiceName+"/"+name, decode, call),
		})
	}
	add("IsActive", decodeObjectRef, g.isActive)
	add("StreamIsActive", decodeObjectRef, g.streamIsActive)
	add("GetMetricSpec", decodeObjectRef, getMetricSpec)
	add("GetMetrics", decodeMetricsRequest, g.getMetrics)
	r.RegisterService(desc, g)
}

func decodeObjectRef(b []byte) (trigger, error) {
	var ref externalscaler.ScaledObjectRef
	err := decodeScalerRequest(b, &ref)
	return ref.GetScalerMetadata(), err
}

func decodeMetricsRequest(b []byte) (trigger, error) {
	var q externalscaler.GetMetricsRequest
	err := decodeScalerRequest(b, &q)
	return q.GetScaledObjectRef().GetScalerMetadata(), err
}

func decodeScalerRequest(b []byte, into proto.Message) error {
	if len(b) > maxScalerRequestBytes {
		return refuse.Invalid("request", fmt.Sprintf("has more than %d bytes: remove entries from the trigger's metadata", maxScalerRequestBytes))
	}
	if proto.Unmarshal(b, into) != nil {
		proto.Reset(into)
		return refuse.Invalid("request", "is not a valid protobuf message, or a value in the trigger's metadata is not UTF-8")
	}
	return nil
}

// scalerHandler reads a request, admits its caller, and checks the trigger.
func (g *GRPC) scalerHandler(method string, decode func([]byte) (trigger, error), call scalerCall) grpc.StreamHandler {
	return func(srv any, stream grpc.ServerStream) error {
		request, err := g.receiveScalerRequest(stream)
		if err != nil {
			return GRPCError(err)
		}
		t, malformed := decode(request) // t is then empty, and its caller is counted as one without a key
		err = g.calls.admitStream(method, t.credentials, func(_ any, stream grpc.ServerStream) error {
			if err := t.check(stream.Context()); err != nil {
				return GRPCError(err)
			}
			return GRPCError(call(stream, t))
		})(srv, stream)
		if malformed != nil {
			return GRPCError(malformed)
		}
		return err
	}
}

// receiveScalerRequest takes no read permit: callers without a key could otherwise hold all of them.
func (g *GRPC) receiveScalerRequest(stream grpc.ServerStream) ([]byte, error) {
	var request codec.Raw
	received := make(chan error, 1)
	g.readers.Go(func() { received <- stream.RecvMsg(&request) }) // returns when the handler does, at the latest
	select {
	case err := <-received:
		return request.Bytes, err
	case <-time.After(scalerRequestWait):
		return nil, Unavailable(fmt.Sprintf("the request did not arrive within %v; send again", scalerRequestWait), time.Second)
	}
}

func (g *GRPC) measure(ctx context.Context, t trigger, onlyActive bool) (*peerv1.GroupDemand, error) {
	d, err := g.calls.demand.Measure(ctx, t.group(), onlyActive)
	if ahead, _ := t.forecast(); err == nil && ahead > 0 { // t.forecast cannot fail, because the trigger was already validated
		var expected uint64
		expected, err = g.calls.demand.Expect(ctx, t.group(), ahead)
		d = &peerv1.GroupDemand{Repositories: max(d.Repositories, expected), Active: d.Active || expected > 0}
	}
	if r := missingGroup(err); r != nil {
		err = &refuse.Refusal{Code: r.Code, Field: r.Field, Message: r.Message + "; the scaler creates no group, so an admin must run `group create`"}
	}
	return d, err
}

func (g *GRPC) isActive(stream grpc.ServerStream, t trigger) error {
	// The full count, because KEDA has just asked GetMetrics for it, and the meter reuses that answer.
	d, err := g.measure(stream.Context(), t, false)
	if err != nil {
		return err
	}
	return stream.SendMsg(&externalscaler.IsActiveResponse{Result: d.Active})
}

// getMetricSpec does not look for the group. KEDA only logs an error of this call, but shows those of GetMetrics
// on the ScaledObject.
func getMetricSpec(stream grpc.ServerStream, t trigger) error {
	n, err := t.concurrency()
	if err != nil {
		return err
	}
	return stream.SendMsg(&externalscaler.GetMetricSpecResponse{MetricSpecs: []*externalscaler.MetricSpec{
		{MetricName: scalerMetric, TargetSize: n, TargetSizeFloat: float64(n)},
	}})
}

func (g *GRPC) getMetrics(stream grpc.ServerStream, t trigger) error {
	d, err := g.measure(stream.Context(), t, false)
	if err != nil {
		return err
	}
	return stream.SendMsg(&externalscaler.GetMetricsResponse{MetricValues: []*externalscaler.MetricValue{
		{MetricName: scalerMetric, MetricValue: int64(d.Repositories), MetricValueFloat: float64(d.Repositories)},
	}})
}
