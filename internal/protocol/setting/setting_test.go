package setting_test

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/apijson"
	"github.com/waystation/waystation/internal/protocol/setting"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestEverySettingIsDescribed(t *testing.T) {
	for _, m := range []proto.Message{&waystationv1.GroupSettings{}, &waystationv1.NamespaceSettings{}, &waystationv1.Limits{}, &waystationv1.SharedLimitSettings{}} {
		fields := m.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			f := fields.Get(i)
			s, ok := setting.Find(m, string(f.Name()))
			if ok == (apijson.OptionsOf(f).GetReadOnly() || f.Name() == "limits") || ok && s.GetHelp() == "" {
				t.Errorf("%s: want the option setting, with its help, on exactly the fields that a user can set", f.FullName())
			}
			if _, ok := setting.Find(m, s.GetAfter()); !ok && s.GetAfter() != "" {
				t.Errorf("%s follows an unknown field", f.FullName())
			}
			for _, limit := range []string{s.GetMin(), s.GetMax()} {
				if s.Type == setting.Percent || s.Type == setting.Text {
					s.Type = setting.Count // the limits of percentages and texts are plain numbers
				}
				if limit != "" && testkit.ErrorOf(s.Parse(limit)) != nil {
					t.Errorf("%s: the limit %q cannot be read", f.FullName(), limit)
				}
			}
		}
	}
}

func TestCheck(t *testing.T) {
	for text, want := range map[string]string{
		`max_attempts:1000 order_policy:"PARK" strategy:"" time_to_live{} kind_result_ttl{key:"k" value{}}`: ": ",
		`max_attempts:1001`:         "max_attempts: must be 1 to 1000, or 0 for no limit",
		`lease{seconds:-30}`:        "lease: must be 1s to 1h0m0s",
		`lease{seconds:9 nanos:-1}`: "lease: must be 1s to 1h0m0s",
		`order_policy:"x"`:          "order_policy: must be skip, block, park or block-unless-rejected",
		`rate_limit:1000001`:        "rate_limit: must be at most 1000000 packets, or 0 for no limit",
		`kind_result_ttl{key:"a" value{seconds:1}} kind_result_ttl{key:"b" value{nanos:1}}`: "kind_result_ttl: must be 1s to 168h0m0s",
	} {
		m := &waystationv1.GroupSettings{}
		testkit.NoError(t, prototext.Unmarshal([]byte(text), m))
		name, message := setting.Check(m)
		testkit.Equal(t, text, name+": "+message, want)
	}
}
