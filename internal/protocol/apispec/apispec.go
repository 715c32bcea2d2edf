// Package apispec reads the description of the API's calls from the options in waystation.proto: who may
// make each call, and how it is reached over HTTP. Package apijson does the same for the JSON form of messages.
//
// An invalid description causes a panic. The description is compiled into the program, so tests find such a mistake at once.
package apispec

import (
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Call describes one API call that a node serves on its public ports. It is immutable.
type Call struct {
	*waystationv1.CallSpec
	// Name is the method's name. A call without a gRPC method has a lower-case name.
	Name string
	// Method is nil for a call without a gRPC method.
	Method protoreflect.MethodDescriptor
	Routes []*Route
}

// Is reports whether waystation.proto lists the given trait in the call's `call` option.
func (c *Call) Is(trait waystationv1.CallSpec_Trait) bool {
	return slices.Contains(c.GetTraits(), trait)
}

// AuditOutcome returns a copy of a response with only the fields that are written to the audit log.
func (c *Call) AuditOutcome(response proto.Message) proto.Message {
	all := response.ProtoReflect()
	part := all.New()
	for name := range strings.FieldsSeq(c.GetAuditOutcome()) {
		if f := all.Descriptor().Fields().ByName(protoreflect.Name(name)); all.Has(f) {
			part.Set(f, all.Get(f))
		}
	}
	return part.Interface()
}

// Calls returns the service's methods in the order of their declaration, followed by the calls without a gRPC method.
// It omits methods without a `call` option.
func Calls() []*Call { return calls() }

// Service returns the descriptor of the service.
func Service() protoreflect.ServiceDescriptor {
	return waystationv1.File_waystation_v1_waystation_proto.Services().Get(0)
}

var calls = sync.OnceValue(func() (list []*Call) {
	for i := range Service().Methods().Len() {
		method := Service().Methods().Get(i)
		if spec, _ := proto.GetExtension(method.Options(), waystationv1.E_Call).(*waystationv1.CallSpec); spec != nil {
			list = append(list, &Call{CallSpec: spec, Name: string(method.Name()), Method: method})
		}
	}
	others, _ := proto.GetExtension(Service().Options(), waystationv1.E_OtherCall).([]*waystationv1.CallSpec)
	for _, spec := range others {
		list = append(list, &Call{CallSpec: spec, Name: spec.GetName()})
	}
	for _, c := range list {
		for _, r := range c.GetRoute() {
			c.Routes = append(c.Routes, newRoute(c, r))
		}
	}
	return list
})

// OfMethod looks up a call by its full gRPC method name, such as /waystation.v1.Waystation/Pull. It returns nil if the
// service has no such method.
func OfMethod(fullName string) *Call {
	name, ours := strings.CutPrefix(fullName, "/"+waystationv1.Waystation_ServiceDesc.ServiceName+"/")
	for _, c := range Calls() {
		if ours && c.Method != nil && c.Name == name {
			return c
		}
	}
	return nil
}
