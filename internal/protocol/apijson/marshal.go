// Package apijson writes the API's messages in the JSON form that the HTTP interface and `--output json` use.
//
// The form is derived from waystation.proto. There, JsonField describes the default form and the options that change it. We cannot use
// protojson: its format for durations, optional fields and nested settings differs from the format of all our released versions.
//
// keys.go turns a message's descriptor into a list of JSON keys. The node's request parser and the OpenAPI generator use the same lists.
// A few keys have no protobuf field; derived.go computes their values.
package apijson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Marshal returns a message of waystation.proto as one line of JSON, without a line break. A nil pointer is
// written as an empty message. The result can be embedded in a value for encoding/json.
func Marshal(m proto.Message) json.RawMessage { return Options{}.Append(nil, m) }

// MarshalResponse returns a response as one line of JSON, including the keys that it copies from its request.
// Only the responses of cancel, erase, purge, seek, redrive, discard, lookup and the deletions have such keys.
func MarshalResponse(request, response proto.Message) json.RawMessage {
	return Options{Request: request}.Append(nil, response)
}

// Options adds or removes keys of the top-level JSON object.
type Options struct {
	// Request supplies the values that the response copies from its request.
	Request proto.Message
	// Without is a list of keys that are left out of the object.
	Without []string
	// If Error is not nil, it is added under the key "error".
	Error *waystationv1.Error
}

// Append appends the JSON form of m to b. If m is nil, the object has only the key "error", from o.Error.
func (o Options) Append(b []byte, m proto.Message) []byte {
	b = append(b, '{')
	if m != nil {
		b = o.appendKeys(b, reflect.ValueOf(m), ResponseKeys(m.ProtoReflect().Descriptor()))
	}
	if o.Error != nil {
		b = Options{}.Append(appendName(b, "error"), o.Error)
	}
	return append(b, '}')
}

func (o *Options) appendKeys(b []byte, m reflect.Value, keys []*Key) []byte {
	for _, k := range keys {
		for done := slices.Contains(o.Without, k.Name); !done && k != nil; k = k.otherwise {
			if v, shown := k.valueIn(m, o.Request); shown {
				b, done = appendName(b, k.Name), true
				if k.Shown == waystationv1.JsonField_OR_NULL && isEmpty(v) {
					b = append(b, "null"...)
				} else {
					b = k.appendValue(b, v)
				}
			}
		}
	}
	return b
}

// valueIn returns the key's value in the message that m points to.
func (k *Key) valueIn(m reflect.Value, request proto.Message) (v reflect.Value, shown bool) {
	for level, index := range k.via {
		if m = pointee(m).Field(index); m.IsNil() && level < k.needsSet {
			return v, false
		}
	}
	switch {
	case k.onlyWith != 0 && isEmpty(pointee(m).Field(k.onlyWith)):
		return v, false
	case k.derive != nil:
		v = reflect.ValueOf(k.derive(m.Interface(), request))
	case k.index == 0:
		return v, false // the field is part of a oneof, and responses never use oneofs
	default:
		v = pointee(m).Field(k.index)
	}
	hidden := k.Shown == waystationv1.JsonField_IF_SET && v.IsNil() || k.Shown == waystationv1.JsonField_UNLESS_EMPTY && isEmpty(v)
	return v, !hidden
}

// pointee dereferences p. It returns the zero value if p is nil.
func pointee(p reflect.Value) reflect.Value {
	if p.IsNil() {
		return reflect.Zero(p.Type().Elem())
	}
	return p.Elem()
}

// isEmpty reports whether v is a zero value, a zero time or a zero duration. Other messages count as empty only if they are not set.
func isEmpty(v reflect.Value) bool {
	switch kind := v.Kind(); {
	case kind == reflect.Slice, kind == reflect.Map:
		return v.Len() == 0
	case kind != reflect.Pointer, v.IsNil():
		return v.IsZero()
	case v.Elem().Kind() != reflect.Struct:
		return v.Elem().IsZero()
	}
	t, isTime := v.Interface().(interface {
		GetSeconds() int64
		GetNanos() int32
	})
	return isTime && t.GetSeconds() == 0 && t.GetNanos() == 0
}

// appendName appends a key's name to an unfinished JSON object. The name must not need escaping.
func appendName(b []byte, name string) []byte {
	return append(append(append(appendComma(b), '"'), name...), '"', ':')
}

func appendComma(b []byte) []byte {
	if last := b[len(b)-1]; last == '{' || last == '[' {
		return b
	}
	return append(b, ',')
}

func (k *Key) appendValue(b []byte, v reflect.Value) []byte {
	switch v.Kind() {
	case reflect.String:
		return appendString(b, v.String())
	case reflect.Bool:
		return strconv.AppendBool(b, v.Bool())
	case reflect.Uint64:
		return append(strconv.AppendUint(append(b, '"'), v.Uint(), 10), '"')
	case reflect.Int64:
		return append(strconv.AppendInt(append(b, '"'), v.Int(), 10), '"')
	case reflect.Uint32:
		if k.Options.GetFormat() == waystationv1.JsonField_PERCENT {
			return appendString(b, Percent(uint32(v.Uint())))
		}
		return strconv.AppendUint(b, v.Uint(), 10)
	case reflect.Slice:
		return k.appendSlice(b, v)
	case reflect.Map:
		return k.appendMap(b, v)
	case reflect.Pointer:
		return k.appendPointer(b, v)
	default:
		if enum, ok := v.Interface().(fmt.Stringer); ok {
			return appendString(b, enum.String())
		}
		return appendStandard(b, v.Interface())
	}
}

func (k *Key) appendSlice(b []byte, v reflect.Value) []byte {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return append(base64.StdEncoding.AppendEncode(append(b, '"'), v.Bytes()), '"')
	}
	b = append(b, '[')
	for i := range v.Len() {
		b = k.appendValue(appendComma(b), v.Index(i))
	}
	return append(b, ']')
}

func (k *Key) appendMap(b []byte, v reflect.Value) []byte {
	names := v.MapKeys()
	slices.SortFunc(names, func(x, y reflect.Value) int { return strings.Compare(x.String(), y.String()) })
	b = append(b, '{')
	for _, name := range names {
		b = k.appendValue(append(appendString(appendComma(b), name.String()), ':'), v.MapIndex(name))
	}
	return append(b, '}')
}

func (k *Key) appendPointer(b []byte, v reflect.Value) []byte {
	switch x := v.Interface().(type) {
	case *timestamppb.Timestamp:
		layout := time.RFC3339Nano
		if k.Options.GetFormat() == waystationv1.JsonField_MILLISECONDS {
			layout = "2006-01-02T15:04:05.000Z07:00"
		}
		if x == nil {
			return append(b, `""`...)
		}
		return append(x.AsTime().AppendFormat(append(b, '"'), layout), '"')
	case *durationpb.Duration:
		if k.Options.GetFormat() == waystationv1.JsonField_SECONDS {
			return append(strconv.AppendFloat(append(b, '"'), x.AsDuration().Seconds(), 'f', -1, 64), 's', '"')
		}
		return appendString(b, x.AsDuration().String())
	case proto.Message:
		var inner Options
		if k.Field == nil {
			return inner.Append(b, x)
		}
		return append(inner.appendKeys(append(b, '{'), v, k.Keys), '}')
	}
	return k.appendValue(b, pointee(v))
}

func appendString(b []byte, s string) []byte {
	for _, c := range s {
		if c < ' ' || c == '"' || c == '\\' || c == utf8.RuneError || c == '\u2028' || c == '\u2029' {
			return appendStandard(b, s)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}

// appendStandard encodes v with encoding/json and appends the result. If v is a number that JSON cannot express, it appends null.
func appendStandard(b []byte, v any) []byte {
	out := bytes.NewBuffer(b)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	if encoder.Encode(v) != nil {
		return append(b, "null"...)
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}
