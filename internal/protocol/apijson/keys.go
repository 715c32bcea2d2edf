package apijson

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// These message types are written as JSON strings instead of objects.
const (
	Timestamp protoreflect.FullName = "google.protobuf.Timestamp"
	Duration  protoreflect.FullName = "google.protobuf.Duration"
)

// Key is one key of a message's JSON object. It is immutable.
type Key struct {
	Name string
	// Via is the path of inlined fields from the outer message to the message that declares the key.
	Via []protoreflect.FieldDescriptor
	// Field is set if the key comes from a protobuf field, and Extra if the key is computed. Options is the field's `json` option, or nil.
	Field   protoreflect.FieldDescriptor
	Extra   *waystationv1.JsonKey
	Options *waystationv1.JsonField
	// Shown says under which condition the key appears in a response. It is never SHOWN_UNSPECIFIED.
	Shown waystationv1.JsonField_Shown
	// Keys lists the response keys of the field's message. It is empty if that message is written as a string.
	Keys []*Key

	// These are field indexes for package reflect, which is about twice as fast as protoreflect. `via` is the path through the inlined
	// messages. `index` selects the key's field. If onlyWith is not 0, it selects a second field; the key is hidden while that one is empty.
	via             []int
	index, onlyWith int
	derive          derivation // if not nil, computes the value instead of reading a field
	// needsSet is a number of inlined messages, counted from the start of `via`. The key is shown only if all these messages are present.
	needsSet int
	// The field `otherwise` points to a later key with the same name. If this key is not shown, the later key is the fallback.
	otherwise *Key
}

// Required reports whether every response has the key.
func (k *Key) Required() bool {
	always := k.Shown == waystationv1.JsonField_ALWAYS || k.Shown == waystationv1.JsonField_OR_NULL
	return always && k.onlyWith == 0 && k.needsSet == 0 || k.otherwise != nil && k.otherwise.Required()
}

// IgnoresNull reports whether the key's message has the option json_ignores_null.
func (k *Key) IgnoresNull() bool {
	return k.Field != nil && proto.HasExtension(k.Field.ContainingMessage().Options(), waystationv1.E_JsonIgnoresNull)
}

// OptionsOf returns a field's `json` option, or nil if it has none.
func OptionsOf(f protoreflect.FieldDescriptor) *waystationv1.JsonField {
	options, _ := proto.GetExtension(f.Options(), waystationv1.E_Json).(*waystationv1.JsonField)
	return options
}

// MessageName returns the name of a field's message, or "" if the field has another type.
func MessageName(f protoreflect.FieldDescriptor) protoreflect.FullName {
	if f.Message() == nil {
		return ""
	}
	return f.Message().FullName()
}

// responseKeys caches the results of ResponseKeys by the message's descriptor.
var responseKeys sync.Map

// ResponseKeys returns the keys that a message may have in a response, in order. The result must not be changed.
func ResponseKeys(m protoreflect.MessageDescriptor) []*Key {
	cached, ok := responseKeys.Load(m)
	if !ok {
		cached, _ = responseKeys.LoadOrStore(m, listKeys(m, false))
	}
	keys, _ := cached.([]*Key)
	return keys
}

// RequestKeys returns the keys that a message may have in a request's body.
func RequestKeys(m protoreflect.MessageDescriptor) []*Key { return listKeys(m, true) }

// placedKeys holds the JSON keys of one declaration, and optionally the name of the key that they must follow.
type placedKeys struct {
	keys  []*Key
	after string
}

func listKeys(m protoreflect.MessageDescriptor, inRequest bool) []*Key {
	var declared []placedKeys
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if o := OptionsOf(f); o.GetShown() != waystationv1.JsonField_NEVER && (!inRequest || !o.GetReadOnly()) {
			declared = append(declared, placedKeys{keysOfField(f, inRequest), o.GetAfter()})
		}
	}
	extras, _ := proto.GetExtension(m.Options(), waystationv1.E_JsonKey).([]*waystationv1.JsonKey)
	var echoes []*Key
	for _, x := range extras {
		k := &Key{Name: x.GetName(), Extra: x, Shown: max(x.GetShown(), waystationv1.JsonField_ALWAYS), derive: derivationOf(m, x.GetName())}
		switch {
		case x.GetRequestOnly() != inRequest:
		case x.GetFromRequest() != "":
			k.derive, echoes = echo(x.GetFromRequest()), append(echoes, k)
		case k.derive == nil && !inRequest:
			panic(fmt.Sprintf("%s: nothing computes the key %s", m.Name(), k.Name))
		default:
			declared = append(declared, placedKeys{[]*Key{k}, x.GetAfter()})
		}
	}
	for i := 0; inRequest && i < len(declared); i++ {
		declared[i].after = "" // ignore the order in requests, because the preceding key may exist only in responses
	}
	keys := place(nil, declared, "")
	for _, d := range declared {
		if !slices.Contains(keys, d.keys[0]) {
			panic(fmt.Sprintf("%s: %s is to follow %s, which is no key", m.Name(), d.keys[0].Name, d.after))
		}
	}
	return withoutRepeats(keys, echoes)
}

// place appends the keys that are declared to follow the named key. After each appended key, it does the same for that key.
func place(keys []*Key, declared []placedKeys, after string) []*Key {
	for _, d := range declared {
		for i := 0; d.after == after && i < len(d.keys); i++ {
			keys = place(append(keys, d.keys[i]), declared, d.keys[i].Name)
		}
	}
	return keys
}

// withoutRepeats merges a message's own keys with the keys that are copied from the request. The copied keys go to the front. If a name
// is repeated, only the message's own key is listed. The other key becomes its fallback (Key.otherwise).
func withoutRepeats(keys, echoes []*Key) (out []*Key) {
	for i, k := range slices.Concat(keys, echoes) {
		switch at := slices.IndexFunc(out, func(first *Key) bool { return first.Name == k.Name }); {
		case at >= 0:
			out[at].otherwise = k
		case i >= len(keys):
			out = slices.Insert(out, 0, k)
		default:
			out = append(out, k)
		}
	}
	return out
}

// keysOfField returns a field's JSON key. For an inlined field, it returns the keys of the field's message.
func keysOfField(f protoreflect.FieldDescriptor, inRequest bool) []*Key {
	m, name, o := f.ContainingMessage(), string(f.Name()), OptionsOf(f)
	var inner []*Key
	if of := MessageName(f); of != "" && of != Timestamp && of != Duration && !f.IsMap() {
		inner = slices.DeleteFunc(listKeys(f.Message(), inRequest), func(k *Key) bool {
			return !inRequest && o.GetOnly() != "" && !slices.Contains(strings.Fields(o.GetOnly()), k.Name)
		})
	}
	if !o.GetInline() {
		return []*Key{{
			Name: name, Field: f, Options: o, Shown: shownOf(f), Keys: inner,
			index: structIndex(m, name), onlyWith: structIndex(m, o.GetOnlyWith()), derive: derivationOf(m, name),
		}}
	}
	for _, k := range inner {
		k.Via, k.via = slices.Insert(k.Via, 0, f), slices.Insert(k.via, 0, structIndex(m, name))
		if k.needsSet > 0 || o.GetShown() == waystationv1.JsonField_UNLESS_EMPTY {
			k.needsSet++
		}
	}
	return inner
}

// structIndex returns the index of a field in the generated struct of m. For an unknown name or a member of a
// oneof it returns 0, which is the index of protobuf's internal state.
func structIndex(m protoreflect.MessageDescriptor, name string) int {
	generated, err := protoregistry.GlobalTypes.FindMessageByName(m.FullName())
	if err != nil {
		panic(err)
	}
	for field := range reflect.TypeOf(generated.Zero().Interface()).Elem().Fields() {
		if field.Tag.Get("json") == name+",omitempty" {
			return field.Index[0]
		}
	}
	return 0
}

func shownOf(f protoreflect.FieldDescriptor) waystationv1.JsonField_Shown {
	switch shown := OptionsOf(f).GetShown(); {
	case shown != waystationv1.JsonField_SHOWN_UNSPECIFIED:
		return shown
	case !f.HasPresence():
		return waystationv1.JsonField_ALWAYS
	case f.Message() == nil, MessageName(f) == Timestamp:
		return waystationv1.JsonField_UNLESS_EMPTY
	}
	return waystationv1.JsonField_IF_SET
}
