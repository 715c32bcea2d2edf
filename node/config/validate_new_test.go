package config

import (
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
