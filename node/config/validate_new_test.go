package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSettingsThatContradictEachOther(t *testing.T) {
	c := Default()
	if err := c.ValidateNew(); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	for name, x := range map[string]struct {
		change func(c *Config)
		want   string
	}{
		"back-off beyond retention": {func(c *Config) {
			c.Seed.Retention, c.Seed.BackoffBase, c.Seed.BackoffMax = time.Hour, 20*time.Minute, time.Hour
		}, "--retention: "},
		"small retained bytes": {func(c *Config) { c.Seed.RetentionBytes, c.Partitions = 64*MiB, 16 }, "want at least 128MiB"},
	} {
		c := Default()
		c.Name = "n"
		x.change(&c)
		if err := c.ValidateNew(); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v", name, err)
		}
		if err := c.Validate(); err != nil {
			t.Errorf("%s: a cluster that exists does not start: %v", name, err)
		}
	}
	c = Default()
	c.Name, c.MemoryLimit, c.Limits.IntakeBytes = "n", 256*MiB, GiB
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "--intake-bytes") {
		t.Errorf("more than all memory: %v", err)
	}
}

func TestAllContradictionsAreReported(t *testing.T) {
	c := Default()
	c.Seed.Retention, c.Seed.RetentionBytes = 10*time.Second, 6*MiB
	got := fmt.Sprint(c.ValidateNew())
	for _, want := range []string{
		"--retention: 10s: a packet that keeps failing waits for 15s between its first 5 attempts",
		"--retention-bytes: 6MiB: each of the 6 partitions retains 1MiB of it, less than one packet of --max-content-bytes 8MiB",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in: %s", want, got)
		}
	}
}
