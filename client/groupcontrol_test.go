package client

import (
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
)

func TestCountPurgeAndSeek(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		out := background(func() []any { return testkit.Values(s.CountGroup(t.Context(), "g")) })
		s.next("a:1", 0).expect(`group:"g"`).send(`packets:3 counting:true mark:"m"`)
		out.expect(t, "count", &GroupCount{Packets: 3, Estimated: true, Mark: "m"}, nil)
		testkit.Equal(t, "a purge without a mark", ErrorCode(s.PurgeGroup(t.Context(), "g", "")), CodeInvalidArgument)
		out = background(func() []any { return testkit.Values(s.PurgeGroup(t.Context(), "g", "m")) })
		s.next("a:1", 0).expect(`group:"g" mark:"m"`).send(`purged:true`)
		out.expect(t, "purge", nil)
		out = background(func() []any { return testkit.Values(s.SeekGroup(t.Context(), "g", time.Unix(7, 0))) })
		s.next("a:1", 0).expect(`group:"g" to{seconds:7}`).send(``)
		out.expect(t, "seek", nil)
	})
}
