package cli

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestSendFailsIfItsIDIsTaken(t *testing.T) {
	startNode(t)
	line(t, "x", "send --repo acme/x --kind email --id order-17").says(t, exitOK)
	line(t, "x", "send --repo acme/x --kind invoice --id order-17").says(t, exitFailure, `"order-17" belongs to packet 1`, "an id of its own", "--first-wins")
	r := line(t, "x", "send --repo acme/x --kind email --id order-17")
	testkit.Equal(t, "a resend", r.out+r.err, "acme/x 1 order-17 duplicate\n")
	r = line(t, "x", "send --repo acme/x --kind invoice --id order-17 --first-wins")
	testkit.Equal(t, "the first wins", testkit.Values(r.code, r.out+r.err), testkit.Values(exitOK, "acme/x 1 order-17 duplicate (of other content)\n"))
}

func TestCallGetsNoResultOfOtherContent(t *testing.T) {
	startNode(t)
	line(t, "", "group create review").says(t, exitOK)
	line(t, "approved", "send --repo acme/api --id pr-7").says(t, exitOK)
	workOne(t, "review", "--keep-output").says(t, exitOK)
	const call = "call --repo acme/api --group review --id pr-7"
	line(t, "approved", call).says(t, exitOK, "approved")
	for _, flags := range []string{"", " --follow"} {
		r := line(t, "another change", call+flags)
		r.says(t, exitFailure, `"pr-7" belongs to packet 1`)
		testkit.Equal(t, "output", r.out, "")
	}
}
