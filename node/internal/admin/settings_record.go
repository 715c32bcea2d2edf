package admin

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/setting"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Each setting is stored in the record's field with the matching name. For example, max_attempts is stored in MaxAttempts. A duration is stored in milliseconds
// (as in LeaseMs), and a choice is stored as its index. A setting needs its own code in this package only if it has no such field, or if it cannot be changed.

// storedSetting pairs a setting with the index of its field in a record.
type storedSetting struct {
	setting.Setting
	index []int
}

// recordFields are the settings that have a field in a record.
type recordFields []storedSetting

var (
	groupFields     = sync.OnceValue(bindFields[repository.GroupConfig, *waystationv1.GroupSettings])
	namespaceFields = sync.OnceValue(bindFields[repository.Limits, *waystationv1.NamespaceSettings])
)

func bindFields[Record any, Settings proto.Message]() (fields recordFields) {
	var m Settings
	for _, s := range setting.Declared(m) {
		name, kind := strings.ReplaceAll(s.Name(), "_", ""), reflect.Uint64
		switch {
		case s.Type == setting.Duration:
			name += "ms"
		case s.Type == setting.Switch:
			kind = reflect.Bool
		case len(s.GetChoices()) > 0:
			kind = reflect.Uint8
		case s.Type == setting.Text:
			kind = reflect.String
		}
		f, ok := reflect.TypeFor[Record]().FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, name) })
		if ok && f.Type.Kind() == kind {
			fields = append(fields, storedSetting{s, f.Index})
		}
	}
	return fields
}

// store copies the settings in m to a record, which must be passed as a pointer. setting.Check must have accepted the settings.
func (fields recordFields) store(m proto.Message, into any) {
	for _, s := range fields {
		switch f, v := reflect.ValueOf(into).Elem().FieldByIndex(s.index), s.In(m); {
		case !m.ProtoReflect().Has(s.Field):
		case s.Type == setting.Duration:
			f.SetUint(uint64(setting.AsDuration(v).AsDuration() / time.Millisecond))
		case s.Type == setting.Switch:
			f.SetBool(v.Bool())
		case f.Kind() == reflect.String:
			f.SetString(v.String())
		case s.Type != setting.Text:
			f.SetUint(v.Uint())
		case v.String() != "":
			f.SetUint(uint64(s.Choice(v.String())))
		}
	}
}

// load copies the settings from a record into m. It omits settings with the value 0, unless the last argument is true.
func (fields recordFields) load(from any, m proto.Message, zeros bool) {
	for _, s := range fields {
		switch f, into := reflect.ValueOf(from).Elem().FieldByIndex(s.index), m.ProtoReflect(); {
		case f.IsZero() && !zeros:
		case s.Type == setting.Duration:
			into.Set(s.Field, protoreflect.ValueOfMessage(msToProto(f.Uint()).ProtoReflect()))
		case s.Type == setting.Switch:
			into.Set(s.Field, protoreflect.ValueOfBool(f.Bool()))
		case s.Type == setting.Text:
			into.Set(s.Field, protoreflect.ValueOfString(fmt.Sprint(f))) // the String method of a choice returns its name
		default:
			into.Set(s.Field, s.Number(f.Uint()))
		}
	}
}
