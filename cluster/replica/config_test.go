package replica

import (
	"reflect"
	"strings"
	"testing"
)

func TestEachRequiredSetting(t *testing.T) {
	var valid Config
	restarted(t, func(c *Config) { valid = *c })
	for _, name := range strings.Fields("ID Log Cache HeartbeatTicks ElectionTicks MaxMessageBytes MaxUncommittedBytes MaxApplyingBytes MaxInflightMessages") {
		c := valid
		reflect.ValueOf(&c).Elem().FieldByName(name).SetZero()
		_, err := New(c)
		equal(t, "refused without "+name, "true true", c.Validate() != nil, err != nil)
	}
	for ticks, want := range map[int]string{1: "false", 2: "true"} {
		valid.HeartbeatTicks, valid.ElectionTicks, valid.MaxInflightMessages = 1, ticks, 1
		equal(t, "valid", want, valid.Validate() == nil)
	}
}
