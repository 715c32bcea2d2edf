package codec

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/messages/wire"
)

// maxElements bounds the elements of all lists and maps in one request of the public interface. An element takes two
// bytes on the wire and over a hundred in memory, and the calls look at their own limits only once all are decoded.
const maxElements = 1 << 16

// publicPackage is the package of the messages that anybody may send.
const publicPackage = "waystation.v1"

// tooManyElements names the list or the map with which a request has more than mostElements, before it is decoded.
func tooManyElements(m proto.Message, data []byte) *wire.FieldError {
	md := m.ProtoReflect().Descriptor()
	if len(data) <= 2*maxElements || md.ParentFile().Package() != publicPackage {
		return nil
	}
	left := maxElements
	return countElements(md, data, "", &left)
}

// countElements takes a message's elements off left. What is not valid is left to the decoder.
func countElements(md protoreflect.MessageDescriptor, data []byte, path string, left *int) *wire.FieldError {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return nil
		}
		size := protowire.ConsumeFieldValue(number, kind, data[n:])
		if size < 0 {
			return nil
		}
		value := data[n : n+size]
		data = data[n+size:]
		fd := md.Fields().ByNumber(number)
		if fd == nil {
			continue
		}
		field := string(fd.Name())
		if path != "" {
			field = path + "." + field
		}
		if fd.Cardinality() == protoreflect.Repeated {
			if *left--; *left < 0 {
				return &wire.FieldError{Field: field, Message: fmt.Sprintf("has too many elements: a request has %d at most; split it", maxElements)}
			}
		}
		if fd.Kind() == protoreflect.MessageKind && kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
			if fault := countElements(fd.Message(), value, field, left); fault != nil {
				return fault
			}
		}
	}
	return nil
}
