// Package setting describes the settings of groups, namespaces and keys, as waystation.proto declares them. The command
// line, `apply` and the node all use this package to parse, print and check values. So none of them needs its own list
// of settings.
package setting

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/internal/days"
	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/size"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Type is the type of a setting's value. For a list or a map, it is the type of the elements.
type Type int

// The types of setting values.
const (
	Text Type = iota
	Switch
	Count
	Size
	Percent // stored in hundredths of a percent
	Duration
)

// Setting is a protobuf field together with its `setting` option.
type Setting struct {
	*waystationv1.Setting
	Field protoreflect.FieldDescriptor
	Type  Type
}

// Declared returns the settings of m in the order in which waystation.proto declares them. m may be a nil pointer.
func Declared(m proto.Message) (list []Setting) {
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if s, ok := Of(fields.Get(i)); ok {
			list = append(list, s)
		}
	}
	return list
}

// Of returns the Setting for a field. ok is false if the field has no `setting` option.
func Of(f protoreflect.FieldDescriptor) (s Setting, ok bool) {
	option, _ := proto.GetExtension(f.Options(), waystationv1.E_Setting).(*waystationv1.Setting)
	return Setting{option, f, typeOf(f)}, option != nil
}

// Listed returns the settings of m in the order in which flags and table rows are shown.
func Listed(m proto.Message) (list []Setting) {
	for _, s := range Declared(m) {
		at := len(list)
		if s.GetAfter() != "" {
			at = 1 + slices.IndexFunc(list, func(x Setting) bool { return x.Name() == s.GetAfter() })
		}
		list = slices.Insert(list, at, s)
	}
	return list
}

// Find returns the setting of m with this name.
func Find(m proto.Message, name string) (s Setting, ok bool) {
	for _, s := range Declared(m) {
		if s.Name() == name {
			return s, true
		}
	}
	return s, false
}

func typeOf(f protoreflect.FieldDescriptor) Type {
	format := apijson.OptionsOf(f).GetFormat()
	switch f = elementOf(f); {
	case f.Message() != nil:
		return Duration
	case f.Kind() == protoreflect.StringKind:
		return Text
	case f.Kind() == protoreflect.BoolKind:
		return Switch
	case format == waystationv1.JsonField_SIZE:
		return Size
	case format == waystationv1.JsonField_PERCENT:
		return Percent
	}
	return Count
}

// elementOf returns the descriptor of a map's values. It returns any other field unchanged.
func elementOf(f protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	if f.IsMap() {
		return f.MapValue()
	}
	return f
}

// Name returns the setting's name in the API and in files for `waystation apply`.
func (s Setting) Name() string { return string(s.Field.Name()) }

// FlagName returns the flag's name without its dashes, or "" if the setting has no flag.
func (s Setting) FlagName() string {
	if s.Flag != nil {
		return s.GetFlag()
	}
	return strings.ReplaceAll(s.Name(), "_", "-")
}

// In returns the setting's value in m.
func (s Setting) In(m proto.Message) protoreflect.Value { return m.ProtoReflect().Get(s.Field) }

// Parse reads one value as users write it. It does not check the limits. The error describes the expected format.
func (s Setting) Parse(text string) (protoreflect.Value, error) {
	switch s.Type {
	case Switch:
		on, err := strconv.ParseBool(text)
		return protoreflect.ValueOfBool(on), unless(err == nil, "want true or false")
	case Count:
		n, err := s.ParseCount(text)
		return s.Number(n), cmp.Or(err, unless(s.Number(n).Uint() == n, "want a whole number"))
	case Size:
		n, err := size.Parse(text)
		return s.Number(uint64(n)), unless(err == nil, "want a size such as 64KiB, 8MiB or 1GiB")
	case Percent:
		n, ok := apijson.ParsePercent(text)
		return s.Number(uint64(n)), unless(ok, "want a percentage, as in 20%")
	case Duration:
		d, err := days.Parse(text)
		return protoreflect.ValueOfMessage(durationpb.New(d).ProtoReflect()), unless(err == nil, "want a duration such as 30m, 12h or 7d")
	}
	return protoreflect.ValueOfString(text), nil
}

func unless(ok bool, complaint string) error {
	if ok {
		return nil
	}
	return errors.New(complaint)
}

// Number converts n to the integer type of the setting's field.
func (s Setting) Number(n uint64) protoreflect.Value {
	if elementOf(s.Field).Kind() == protoreflect.Uint32Kind {
		return protoreflect.ValueOfUint32(uint32(n))
	}
	return protoreflect.ValueOfUint64(n)
}

// AsDuration converts the value of a Duration setting. It returns nil if the field is absent.
func AsDuration(v protoreflect.Value) *durationpb.Duration {
	d, _ := v.Message().Interface().(*durationpb.Duration)
	return d
}

// Format returns a value in the syntax that Parse accepts. It returns "" for 0 and false.
func (s Setting) Format(v protoreflect.Value) string {
	switch {
	case s.Type == Text || s.Type == Switch && v.Bool():
		return v.String()
	case s.Type == Switch || s.amount(v) == 0:
		return ""
	case s.canBeUnlimited() && v.Uint() == math.MaxUint32:
		return wordUnlimited
	case s.Type == Duration:
		return days.Format(AsDuration(v).AsDuration())
	case s.Type == Size:
		return size.Format(int64(v.Uint()))
	case s.Type == Percent:
		return apijson.Percent(uint32(v.Uint()))
	}
	return v.String()
}

// IsZero reports whether the setting's value in m is absent, 0 or empty. The first of several choices counts as 0.
func (s Setting) IsZero(m proto.Message) bool {
	if !m.ProtoReflect().Has(s.Field) {
		return true
	}
	if s.Field.IsList() || s.Field.IsMap() {
		return false
	}
	text := s.Format(s.In(m))
	return text == "" || s.Choice(text) == 0
}

// amount converts a value to a number that can be compared with the limits. A negative duration becomes a number above every limit.
func (s Setting) amount(v protoreflect.Value) uint64 {
	switch s.Type {
	case Text:
		return uint64(len(v.String()))
	case Duration:
		return uint64(AsDuration(v).AsDuration())
	}
	return v.Uint()
}

// limit parses a setting's min or max option. A test checks that all these options are valid.
func (s Setting) limit(text string) uint64 {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil || text == "" {
		return n
	}
	v, _ := s.Parse(text)
	return s.amount(v)
}

// Choice returns the index of a text in the setting's list of allowed values, or -1. It ignores case.
func (s Setting) Choice(text string) int {
	return slices.IndexFunc(s.GetChoices(), func(c string) bool { return strings.EqualFold(c, text) })
}

// Allows reports whether one value is valid. An empty choice is valid, because it changes nothing.
func (s Setting) Allows(v protoreflect.Value) bool {
	switch {
	case len(s.GetChoices()) > 0:
		return v.String() == "" || s.Choice(v.String()) >= 0
	case s.GetMax() == "":
		return true
	case s.Type == Text && !utf8.ValidString(v.String()), s.Type == Duration && v.Message().IsValid() && !AsDuration(v).IsValid():
		return false
	}
	n := s.amount(v)
	return n == 0 && s.Zero != nil || s.limit(s.GetMin()) <= n && n <= s.limit(s.GetMax())
}

// Values describes the valid values, as in "1 to 1000". It is empty if the setting has no limits.
func (s Setting) Values() string {
	text := s.GetMin() + " to " + s.GetMax()
	switch last := len(s.GetChoices()) - 1; {
	case last > 0:
		return strings.Join(s.GetChoices()[:last], ", ") + " or " + s.GetChoices()[last]
	case s.GetMax() == "":
		return ""
	case s.GetMin() == "":
		text = "at most " + s.GetMax()
	}
	if text = strings.TrimSpace(text + " " + s.GetUnit()); s.GetZero() != "" {
		text += ", or 0 for " + s.GetZero()
	}
	return text
}

// Check returns the name of the first setting in m that is outside its limits, and an error message. The name is
// empty if all settings are valid.
func Check(m proto.Message) (name, message string) {
	for _, s := range Listed(m) {
		valid := true
		switch v := s.In(m); {
		case !m.ProtoReflect().Has(s.Field) || s.Field.IsList():
		case s.Field.IsMap():
			for _, x := range v.Map().Range {
				valid = valid && s.Allows(x)
			}
		default:
			valid = s.Allows(v)
		}
		if !valid {
			return s.Name(), "must be " + s.Values()
		}
	}
	return "", ""
}
