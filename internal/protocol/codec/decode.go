package codec

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// decodeErrorField is the unknown field that stores the error in a message that did not decode. It
// is the highest valid field number, which no Waystation message uses. A client that sends this
// field only gets its own text back as an error.
const decodeErrorField = protowire.MaxValidNumber

// DecodeError returns the *wire.FieldError that explains why msg did not decode, or nil.
//
// It does not cover messages above grpc.MaxRecvMsgSize, which gRPC itself refuses with
// RESOURCE_EXHAUSTED before any interceptor runs. To answer oversized packets with
// INVALID_ARGUMENT, set that option well above wire.Limits.MessageBytes.
func DecodeError(msg any) error {
	switch m := msg.(type) {
	case *PublishFrame:
		if m.decodeErr != nil {
			return m.decodeErr
		}
	case proto.Message:
		if unknown := m.ProtoReflect().GetUnknown(); len(unknown) > 0 {
			return loadDecodeError(unknown)
		}
	}
	return nil
}

// Decode decodes a request that did not arrive over gRPC, with the same checks as a server's codec. It keeps no
// reference to the input. The error is a *wire.FieldError.
func Decode(data []byte, m proto.Message) error {
	if fault := tooManyElements(m, data); fault != nil {
		return fault
	}
	if unmarshal(data, m) != nil {
		return locateError(m, data)
	}
	return nil
}

func storeDecodeError(m proto.Message, reason *wire.FieldError) {
	proto.Reset(m)
	unknown := protowire.AppendTag(nil, decodeErrorField, protowire.BytesType)
	unknown = protowire.AppendString(unknown, reason.Field+"\x00"+reason.Message)
	m.ProtoReflect().SetUnknown(unknown)
}

func loadDecodeError(unknown []byte) error {
	number, kind, n := protowire.ConsumeTag(unknown)
	if n < 0 || number != decodeErrorField || kind != protowire.BytesType {
		return nil
	}
	reason, m := protowire.ConsumeString(unknown[n:])
	if m < 0 {
		return nil
	}
	field, message, ok := strings.Cut(reason, "\x00")
	if !ok {
		return nil
	}
	return &wire.FieldError{Field: strings.ToValidUTF8(field, "\uFFFD"), Message: strings.ToValidUTF8(message, "\uFFFD")}
}

// locateError finds the field that made proto.Unmarshal fail, whose own error has only text. That
// is the first string that is not UTF-8, or the innermost malformed message. It runs only after a
// failure.
func locateError(m proto.Message, data []byte) *wire.FieldError {
	found := locateErrorInMessage(m.ProtoReflect().Descriptor(), data, "")
	if found == nil {
		return notProtobuf("")
	}
	// Name a packet's fields as package wire does, whichever request contained the packet.
	found.Field = strings.TrimPrefix(found.Field, "packet.")
	return found
}

func notProtobuf(path string) *wire.FieldError {
	return &wire.FieldError{Field: cmp.Or(path, "request"), Message: "is not a valid protobuf message"}
}

func locateErrorInMessage(md protoreflect.MessageDescriptor, data []byte, path string) *wire.FieldError {
	seen := map[protoreflect.FieldDescriptor]int{}
	for len(data) > 0 {
		fd, value, n := consumeField(md, data)
		if n < 0 {
			return notProtobuf(path)
		}
		if data = data[n:]; fd == nil || value == nil {
			continue
		}
		if found := locateErrorInField(fd, value, fieldPath(path, fd, seen[fd])); found != nil {
			return found
		}
		seen[fd]++
	}
	return nil
}

// consumeField parses the first field of an encoded message. The descriptor is nil if the field is unknown. The value is
// set only for a length-delimited field. The last result is the field's size, or negative if the input is malformed.
func consumeField(md protoreflect.MessageDescriptor, data []byte) (fd protoreflect.FieldDescriptor, value []byte, n int) {
	number, kind, n := protowire.ConsumeField(data)
	if n >= 0 && kind == protowire.BytesType {
		_, _, tag := protowire.ConsumeTag(data)
		value, _ = protowire.ConsumeBytes(data[tag:])
	}
	return md.Fields().ByNumber(number), value, n
}

func locateErrorInField(fd protoreflect.FieldDescriptor, value []byte, path string) *wire.FieldError {
	switch {
	case fd.Kind() == protoreflect.StringKind && !utf8.Valid(value):
		return &wire.FieldError{Field: path, Message: "is not valid UTF-8"}
	case fd.IsMap():
		// Report the map itself: callers do not know the fields of a map entry.
		if found := locateErrorInMessage(fd.Message(), value, path); found != nil {
			return &wire.FieldError{Field: path, Message: found.Message}
		}
	case fd.Kind() == protoreflect.MessageKind:
		return locateErrorInMessage(fd.Message(), value, path)
	}
	return nil
}

func fieldPath(path string, fd protoreflect.FieldDescriptor, index int) string {
	name := string(fd.Name())
	if fd.IsList() {
		name = fmt.Sprintf("%s[%d]", name, index)
	}
	if path == "" {
		return name
	}
	return path + "." + name
}
