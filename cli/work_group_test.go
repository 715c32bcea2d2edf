package cli

import (
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestWorkerCreatesItsGroupOnlyIfItSaysWhatTheGroupTakes(t *testing.T) {
	startNode(t)
	cli(t, "an invoice", "send", "--repo", "r", "--kind", "invoice").says(t, exitOK)
	cli(t, "a mail", "send", "--repo", "r", "--kind", "email").says(t, exitOK)
	workOne(t, "emails").says(t, exitFailure, "no such group", "--kinds", "--repos '*'")
	testkit.Equal(t, "the invoice was not consumed", workOne(t, "invoices", "--kinds", "invoice").out, "an invoice")
	testkit.Equal(t, "the mail", workOne(t, "emails", "--kinds", "email").out, "a mail")

	const refusal = `the existing groups are "emails", "invoices". `
	workOne(t, "emials").says(t, exitFailure, refusal, "--repos '*'")
	cli(t, "", "work", "--group", "emials", "--forward", statusService(t)).says(t, exitFailure, refusal, "--repos '*'")
	cli(t, "", "group", "show", "emials").says(t, exitFailure, "no such group")
}

func TestAllRepositoriesAreTheSameAsNoFilter(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "plain").says(t, exitOK)
	cli(t, "x", "send", "--repo", "r").says(t, exitOK)
	cli(t, "", "work", "--group", "star", "--repos", "*", "--max", "1", "--", "cat").says(t, exitOK, "x")
	workOne(t, "plain", "--repos", "*").says(t, exitOK, "x")
	cli(t, "", "group", "create", "star").says(t, exitOK) // it fails if the settings differ
}

func TestWorkSaysThatItsLastFailureMadeADeadLetter(t *testing.T) {
	startNode(t)
	cli(t, "", "group", "create", "g", "--max-attempts", "2", "--backoff-base", "1ms").says(t, exitOK)
	cli(t, "x", "send", "--repo", "r").says(t, exitOK)
	cli(t, "", "work", "--group", "g", "--existing-group", "--worker", "ci-4", "--worker-version", "v7.1", "--max", "2", "--", "false").
		says(t, exitOK, "r #1 failed at attempt 1", "r #1 is a dead letter now", "that was attempt 2")
	cli(t, "", "dead", "list", "--group", "g").says(t, exitOK, "ci-4", "v7.1")
}
