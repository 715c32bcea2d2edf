package peers

import (
	"cmp"
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// Unimplemented answers every peer method with "unimplemented". A struct that embeds it needs to supply only some of the methods.
type Unimplemented struct{ peerv1.UnimplementedPeerServer }

// option returns the value of a method's option, or "".
func option(method string, x protoreflect.ExtensionType) string {
	m := peerv1.File_waystation_peer_v1_service_proto.Services().Get(0).Methods().ByName(protoreflect.Name(method))
	value, _ := proto.GetExtension(m.Options(), x).(string)
	return value
}

// PermissionOf returns the name of the public call that needs the same permission as the given peer method. It returns "" if no permission is needed.
func PermissionOf(method string) string { return option(method, peerv1.E_PermissionOf) }

// wireServices groups the service's methods by the service name that they have on the wire.
func wireServices() map[string]*grpc.ServiceDesc {
	all, parts := &peerv1.Peer_ServiceDesc, map[string]*grpc.ServiceDesc{}
	partOf := func(method string) *grpc.ServiceDesc {
		name := "waystation.peer.v1." + cmp.Or(option(method, peerv1.E_WireService), "Peer")
		if parts[name] == nil {
			parts[name] = &grpc.ServiceDesc{ServiceName: name, HandlerType: all.HandlerType, Metadata: all.Metadata}
		}
		return parts[name]
	}
	for _, m := range all.Methods {
		part := partOf(m.MethodName)
		part.Methods = append(part.Methods, m)
	}
	for _, s := range all.Streams {
		part := partOf(s.StreamName)
		part.Streams = append(part.Streams, s)
	}
	return parts
}

// Register registers each method of the given service under the name that the method has on the wire.
func Register(s grpc.ServiceRegistrar, service peerv1.PeerServer) {
	for _, part := range wireServices() {
		s.RegisterService(part, service)
	}
}

// withWireNames returns dial options that replace each method's name with the name that the method has on the wire.
func withWireNames() []grpc.DialOption {
	names := map[string]string{}
	for service, part := range wireServices() {
		add := func(method string) {
			names["/"+peerv1.Peer_ServiceDesc.ServiceName+"/"+method] = "/" + service + "/" + method
		}
		for _, m := range part.Methods {
			add(m.MethodName)
		}
		for _, s := range part.Streams {
			add(s.StreamName)
		}
	}
	return beforeCalls(func(ctx context.Context, method string) (context.Context, string) {
		return ctx, cmp.Or(names[method], method)
	})
}

// beforeCalls returns dial options that let the given function replace the context and the full method name of every call.
func beforeCalls(change func(ctx context.Context, method string) (context.Context, string)) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			ctx, method = change(ctx, method)
			return invoke(ctx, method, req, reply, cc, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			ctx, method = change(ctx, method)
			return open(ctx, desc, cc, method, opts...)
		}),
	}
}
