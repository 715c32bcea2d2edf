package config

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/option"
)

func TestFlagValue(t *testing.T) {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.Int("int", 0, "")
	fs.Uint64("uint", 0, "")
	fs.String("text", "", "")
	fs.Duration("time", 0, "")
	fs.StringSlice("list", nil, "")
	fs.StringToString("map", nil, "")
	for _, x := range []struct{ flag, value, want string }{
		{"uint", "010", "10"},
		{"uint", "0007", "7"},
		{"int", "-010", "-10"},
		{"int", "0", "0"},
		{"int", "000", "0"},
		{"int", "10", "10"},
		{"int", "08", "8"},
		{"int", "0x10", "0x10"},
		{"int", "0a", "0a"},
		{"int", "-", "-"},
		{"int", "", ""},
		{"text", "010", "010"},
		{"text", "7d", "7d"},
		{"list", " a b , c", "a b,c"},
		{"list", `"a, b",c`, `"a, b",c`},
		{"map", "a=1h, b=2h", "a=1h,b=2h"},
		{"map", "a=one, two", "a=one, two"},
		{"time", "7d", "168h0m0s"},
		{"time", "90s", "1m30s"},
		{"time", "soon", "soon"},
	} {
		if got := option.NormalizeFlagValue(fs.Lookup(x.flag), x.value); got != x.want {
			t.Errorf("--%s %s is %q, want %q", x.flag, x.value, got, x.want)
		}
	}
	file := filepath.Join(t.TempDir(), "days.yaml")
	if err := os.WriteFile(file, []byte("dead-retention: 1d12h\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	days, err := Load([]string{"--retention", "14d", "--config", file}, func(name string) (string, bool) { return "2d", name == "WAYSTATION_PRODUCER_IDLE" })
	if s := days.Seed; err != nil || s.Retention != 14*24*time.Hour || s.DeadRetention != 36*time.Hour || s.ProducerIdle != 48*time.Hour {
		t.Errorf("days in a flag, a file and a variable: %+v, %v", s, err)
	}
	c, err := Load([]string{"--max-attempts", "010"}, func(name string) (string, bool) { return "020", name == "WAYSTATION_PARTITIONS" })
	if err != nil || c.Seed.MaxAttempts != 10 || c.Partitions != 20 {
		t.Errorf("%d attempts, %d partitions, %v", c.Seed.MaxAttempts, c.Partitions, err)
	}
}
