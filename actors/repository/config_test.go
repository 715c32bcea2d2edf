package repository

import (
	"fmt"
	"testing"
)

func TestConfigLimits(t *testing.T) {
	var c Config
	for _, x := range []struct {
		field     *uint64
		good, bad uint64
	}{
		{&c.DedupWindowMs, 60_000, 59_999},
		{&c.DedupWindowMs, 604_800_000, 604_800_001},
		{&c.RetentionMs, 60_000, 59_999},
		{&c.BacklogPackets, 1, 0},
		{&c.BacklogBytes, 1, 0},
	} {
		c = DefaultConfig()
		*x.field = x.good
		equal(t, fmt.Sprint(c), c.Validate(), nil)
		*x.field = x.bad
		equal(t, fmt.Sprint(c, " is refused"), c.Validate() != nil, true)
	}
}

func TestSetKindTTLLeavesCopiesAlone(t *testing.T) {
	var c GroupConfig
	for _, x := range []struct {
		kind string
		ms   uint64
		want string
	}{{"b", 1, "[{b 1}]"}, {"a", 2, "[{a 2} {b 1}]"}, {"b", 3, "[{a 2} {b 3}]"}, {"c", 0, "[{a 2} {b 3}]"}, {"a", 0, "[{b 3}]"}} {
		old, text := c.KindTTLs, fmt.Sprint(c.KindTTLs)
		c.SetKindTTL(x.kind, x.ms)
		equal(t, "list", fmt.Sprint(c.KindTTLs), x.want)
		equal(t, "copy", fmt.Sprint(old), text)
	}
}
