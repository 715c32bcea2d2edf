package cli

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

func TestMirrorLeavesNoStateOrTimerBehindSilently(t *testing.T) {
	source := " --addr " + startNode(t).Addresses.GRPC
	_, target, _ := startTarget(t, func(*config.Config) {})
	mirror := "mirror --exit-when-empty --group m --to " + target.Addresses.GRPC + source
	line(t, "", "group create bank --stateful --repos accounts/*,!accounts/plain"+source).says(t, exitOK)
	for _, repo := range []string{"accounts/a", "accounts/plain"} {
		line(t, "x", "send --repo "+repo+source).says(t, exitOK)
	}
	line(t, "", mirror).says(t, 1, "forwarded: 1", "--packets-only")
	testkit.Equal(t, "packets of the stateful repository", len(arrived(t, target.Addresses.GRPC, "accounts/a")), 0)

	line(t, "", "dead redrive --group m --all"+source).says(t, exitOK)
	for _, name := range []string{"a", "b", "c"} {
		line(t, "x", "send --repo accounts/a --in 1h --timer "+name+source).says(t, exitOK)
	}
	line(t, "", mirror+" --packets-only").says(t, 1, "forwarded: 1", "timers wait in the source")
	line(t, "", "timer cancel accounts/a --all"+source).says(t, 2, "cancel 3 timers", "--yes")
	line(t, "", "timer cancel accounts/a --all --yes"+source).says(t, exitOK, "cancelled 3 timers")
	line(t, "", "timer cancel accounts/* --all --yes"+source).says(t, exitFailure, "cancelled 0 timers")
	line(t, "", mirror+" --packets-only").says(t, exitOK)
}
