package route

import (
	"fmt"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestConfigLimits(t *testing.T) {
	for i, set := range []func(c *Config, beyond int){
		func(c *Config, n int) { c.Limits.FramePackets = 1 - n },
		func(c *Config, n int) { c.FrameBytes = c.Limits.FrameBytes + n },
		func(c *Config, n int) { c.CreditBytes = c.Limits.MessageBytes() - n },
	} {
		for beyond := range 2 {
			c := DefaultConfig()
			set(&c, beyond)
			testkit.Equal(t, fmt.Sprint("valid in row ", i), c.Validate() == nil, beyond == 0)
		}
	}
}
