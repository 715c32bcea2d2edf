package repository

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/testkit"
)

func TestSetKindTTLLeavesCopiesAlone(t *testing.T) {
	var c GroupConfig
	for _, x := range []struct {
		kind string
		ms   uint64
		want string
	}{{"b", 1, "[{b 1}]"}, {"a", 2, "[{a 2} {b 1}]"}, {"b", 3, "[{a 2} {b 3}]"}, {"c", 0, "[{a 2} {b 3}]"}, {"a", 0, "[{b 3}]"}} {
		old, text := c.KindTTLs, fmt.Sprint(c.KindTTLs)
		c.SetKindTTL(x.kind, x.ms)
		testkit.Equal(t, "list", fmt.Sprint(c.KindTTLs), x.want)
		testkit.Equal(t, "copy", fmt.Sprint(old), text)
	}
}

// fillDistinct gives every field of v another value that is not zero.
func fillDistinct(v reflect.Value, n *int) {
	switch *n++; {
	case v.Kind() == reflect.Struct:
		for _, f := range v.Fields() {
			fillDistinct(f, n)
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillDistinct(v.Index(0), n)
		fillDistinct(v.Index(1), n)
	case v.Kind() == reflect.Array:
		for i := range v.Len() {
			fillDistinct(v.Index(i), n)
		}
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillDistinct(v.Elem(), n)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint(*n))
	case v.Kind() == reflect.Uint8: // an enum; for Start, the value that has a time
		v.SetUint(2)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(int64(1000 + *n))
	default:
		v.SetUint(uint64(1000 + *n))
	}
}

func TestEverySettingSurvivesARestart(t *testing.T) {
	var want struct {
		Partition Config
		Group     GroupConfig
	}
	fillDistinct(reflect.ValueOf(&want).Elem(), new(int))
	want.Group.OnExpiry = record.ExpiryDelete // it has no value 2
	r := newReplica(t, Options{})
	r.apply(1, entry(1, func(e *EntryBuilder) { e.AddConfigure(&want.Partition); e.AddSetGroup(&want.Group) }))
	r.restart()
	testkit.Equal(t, "settings", r.m.Config(), want.Partition)
	testkit.Equal(t, "groups", r.m.Groups(), []GroupConfig{want.Group})
}

func TestSettingsOfAnOlderBuildKeepNewDefaults(t *testing.T) {
	got, want := Config{RetentionBytes: 9}, DefaultConfig()
	want.Version, want.FeatureLevel = 4, 1
	testkit.Equal(t, "error", got.Decode([]byte{4, 1}), nil)
	testkit.Equal(t, "settings", got, want)
}

func TestOnlyNewerSettingsApply(t *testing.T) {
	c := newCluster(t)
	testkit.Equal(t, "level before any settings", c.first().Config().FeatureLevel, 1)
	for _, x := range []struct{ version, value, want uint64 }{{2, 5, 5}, {2, 6, 5}, {1, 7, 5}, {3, 8, 8}} {
		c.do(settings(
			func(c *Config) { c.Version, c.BacklogPackets = x.version, x.value },
			func(g *GroupConfig) {
				g.Version, g.MaxBatch, g.Start, g.StartMs = x.version, x.value, Start(x.value%3), int64(x.value)
			}))
		c.replicas[1].restart()
		for _, r := range c.replicas {
			g := r.m.Groups()[0]
			testkit.Equal(t, fmt.Sprint(x), answer(r.m.Config().BacklogPackets, g.MaxBatch, g.Start, g.StartMs), answer(x.want, x.want, StartTime, int64(5)))
		}
	}
}

func TestWorkerRates(t *testing.T) {
	for _, x := range []struct{ rate, rateMin, least uint64 }{{0, 0, 0}, {0, 5, 0}, {100, 0, 30}, {10, 0, 10}, {100, 50, 50}, {100, 5, 5}, {40, 50, 40}} {
		d := Dispatch{WorkerRate: x.rate, WorkerRateMin: x.rateMin}
		testkit.Equal(t, fmt.Sprint(x), answer(d.WorkerRates()), answer(x.least, x.rate))
	}
}

// The ready time is stored, so every build must derive the same jitter from a token.
func TestJitterIsTheSameInEveryBuild(t *testing.T) {
	g := DefaultGroupConfig("g")
	testkit.Equal(t, "delays", []int64{g.Backoff(1, 1), g.Backoff(1, 2), g.Backoff(1, 3), g.Backoff(1, RecoveryIndexGap+1)}, []int64{871, 910, 847, 881})
}
