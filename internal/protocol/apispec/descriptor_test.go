package apispec

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/waystation/waystation/internal/testkit"
)

// wireDescriptor returns the descriptor of waystation.proto for the Python client, without the service and the
// options. The result therefore changes only when the wire format changes, and does not depend on descriptor.proto.
func wireDescriptor() string {
	file := protodesc.ToFileDescriptorProto(Service().ParentFile())
	file.Service, file.Extension, file.Options = nil, nil, nil
	file.Dependency = slices.DeleteFunc(file.Dependency, func(name string) bool { return name == "google/protobuf/descriptor.proto" })
	for _, m := range file.GetMessageType() {
		removeOptions(m)
	}
	return string(testkit.Must(proto.MarshalOptions{Deterministic: true}.Marshal(file)))
}

func removeOptions(m *descriptorpb.DescriptorProto) {
	m.Options = nil // map entries are nested messages, and keep their options
	for _, f := range m.GetField() {
		f.Options, f.JsonName = nil, nil
	}
}
