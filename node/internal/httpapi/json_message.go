package httpapi

import (
	"errors"
	"math"
	"math/bits"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/filter"
	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// maxListedValues limits the length of a list in an administrative request. It is the limit for a group's patterns plus one. A list
// with one pattern too many thus reaches the validation of the settings, which gives a more helpful error.
const maxListedValues = filter.MaxPatterns + 1

// createParts creates the nested messages that the JSON always has: those whose fields are flattened into the parent, and those marked ALWAYS.
func createParts(m protoreflect.Message, keys []*apijson.Key) {
	for _, k := range keys {
		if owner := ownerOf(m, k); k.Keys != nil && k.Options.GetShown() == waystationv1.JsonField_ALWAYS {
			owner.Mutable(k.Field)
		}
	}
}

// ownerOf returns the message that has the JSON key's field: m itself, or a nested message that the JSON flattens into m.
func ownerOf(m protoreflect.Message, k *apijson.Key) protoreflect.Message {
	for _, f := range k.Via {
		m = m.Mutable(f).Message()
	}
	return m
}

// The method message reads a JSON object into m. The object may have the given keys. The limits apply to any packets in the object.
func (r *jsonReader) message(m protoreflect.Message, keys []*apijson.Key, l *wire.Limits) {
	ignoresNull := slices.ContainsFunc(keys, (*apijson.Key).IgnoresNull)
	r.object(func(name string) {
		switch at := slices.IndexFunc(keys, func(k *apijson.Key) bool { return k.Name == name }); {
		case ignoresNull && r.null():
		case at < 0:
			r.failUnknownField()
		case keys[at].Field == nil:
			r.extraKey(m.Interface())
		default:
			r.field(ownerOf(m, keys[at]), keys[at], l)
		}
	})
}

// extraKey reads a JSON key that has no protobuf field. Only the time of a SeekGroupRequest is such a key.
func (r *jsonReader) extraKey(request proto.Message) {
	q, ok := request.(*waystationv1.SeekGroupRequest)
	if !ok {
		r.failUnknownField()
		return
	}
	text := r.text()
	if err := apijson.ParseSeekTime(text, q); err != nil {
		r.fail("%.40q: %v", text, err)
	}
}

// field reads the value of the key k into the matching field of m.
func (r *jsonReader) field(m protoreflect.Message, k *apijson.Key, l *wire.Limits) {
	s, isSetting := setting.Of(k.Field)
	switch f := k.Field; {
	case k.Options.GetDefaultKey() != "" && r.peek() != '{':
		entries := m.Mutable(f).Map()
		entries.Set(protoreflect.ValueOfString(k.Options.GetDefaultKey()).MapKey(), r.value(k, f.MapValue(), entries.NewValue(), l))
	case f.IsMap():
		entries := m.Mutable(f).Map()
		r.object(func(name string) {
			entries.Set(protoreflect.ValueOfString(name).MapKey(), r.value(k, f.MapValue(), entries.NewValue(), l))
		})
	case f.IsList():
		list := m.Mutable(f).List()
		r.array(maxListedValues, func() { list.Append(r.value(k, f, list.NewElement(), l)) })
		if instead := k.Options.GetEmptyMeans(); list.Len() == 0 && instead != "" {
			list.Append(protoreflect.ValueOfString(instead))
		}
	case k.Options.GetPeriod() != "":
		r.rate(m, f)
	case isSetting && s.Type == setting.Count && r.peek() == '"':
		m.Set(f, s.Number(r.count(bits.Len64(s.Number(math.MaxUint64).Uint()), s.ParseCount)))
	case m.Has(f) && (apijson.MessageName(f) == apijson.Duration || isSetting && s.IsPartOfRate(m.Interface())):
		r.fail(`is already part of a limit such as "50/m": leave one of them out`)
	default:
		m.Set(f, r.value(k, f, m.NewField(f), l))
	}
	if remedy := k.Options.GetIfEmpty(); remedy != "" && !m.Has(k.Field) {
		r.fail("is empty: %s", remedy)
	}
}

// value reads a single value of f's type. The third argument must be a new, empty value of that type.
func (r *jsonReader) value(k *apijson.Key, f protoreflect.FieldDescriptor, empty protoreflect.Value, l *wire.Limits) protoreflect.Value {
	switch format := k.Options.GetFormat(); {
	case format == waystationv1.JsonField_PERCENT:
		return protoreflect.ValueOfUint32(r.percent())
	case format == waystationv1.JsonField_SIZE:
		return protoreflect.ValueOfUint64(r.byteSize())
	case format == waystationv1.JsonField_TEXT_OR_NUMBER && r.peek() == '0':
		return protoreflect.ValueOfString(padFraction(r.digits()))
	case f.Kind() == protoreflect.StringKind:
		return protoreflect.ValueOfString(r.text())
	case f.Kind() == protoreflect.BytesKind:
		return protoreflect.ValueOfBytes(r.base64Bytes(""))
	case f.Kind() == protoreflect.BoolKind:
		return protoreflect.ValueOfBool(r.bool())
	case f.Kind() == protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(r.uint32())
	case f.Kind() == protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(r.uint64())
	case f.Kind() != protoreflect.MessageKind:
		r.fail("cannot be set over HTTP")
		return empty
	}
	switch x := empty.Message().Interface().(type) {
	case *durationpb.Duration:
		proto.Merge(x, r.settingDuration())
	case *timestamppb.Timestamp:
		proto.Merge(x, r.timestamp())
	case *waystationv1.CodePacket:
		r.packetMessage(x, l)
	default:
		r.message(empty.Message(), k.Keys, l)
	}
	return empty
}

// rate reads a number or a string such as "50/m". It sets the field f and the matching period field.
func (r *jsonReader) rate(m protoreflect.Message, f protoreflect.FieldDescriptor) {
	text, padded := "0", "0"
	if r.peek() == '"' {
		text = r.text()
		padded = text
	} else if !r.null() {
		text = r.digits()
		padded = padFraction(text)
	}
	if err := apijson.SetRate(m, f, padded); err != nil {
		r.fail("%.40q: %v", text, err)
	}
}

// padFraction appends zeros to a JSON number with a fraction, so that its point is not mistaken for a thousands separator.
func padFraction(number string) string {
	if strings.Contains(number, ".") {
		return number + "000"
	}
	return number
}

// count reads either a number that fits the given bit size, or a string such as "40k". It passes a string to the given function for parsing.
func (r *jsonReader) count(size int, parse func(string) (uint64, error)) uint64 {
	if r.peek() != '"' {
		return r.number(size)
	}
	text := r.text()
	n, err := parse(text)
	if errors.Is(err, apijson.ErrCount) || bits.Len64(n) > size {
		return r.parseNumber(text, size) // its error states the allowed range
	}
	if err != nil {
		r.fail("%.40q: %v", text, err)
	}
	return n
}

// settingDuration reads the duration of a setting. It refuses "", which is probably an unset variable. If "" were
// read as 0s, it would turn off a group's time to live.
func (r *jsonReader) settingDuration() *durationpb.Duration {
	if r.null() {
		return durationpb.New(0)
	}
	text := r.text()
	if text == "" {
		r.fail(`is empty: give a duration such as "90s", or leave the field out`)
	}
	return durationpb.New(r.parseDuration(text))
}
