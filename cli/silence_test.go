package cli

import "testing"

// Commands that do nothing, or wait, say why.
func TestNothingHappensIsExplained(t *testing.T) {
	startNode(t)
	for _, args := range [][]string{
		{"group", "create", "block", "--order-policy", "block", "--max-attempts", "1"},
		{"group", "create", "idle"},
		{"group", "create", "reviewers", "--variant", "canary=5%"},
	} {
		cli(t, "", args...).says(t, exitOK)
	}
	t.Run("a call behind a dead letter", func(t *testing.T) {
		cli(t, "bad", "send", "--repo", "acme/api").says(t, exitOK)
		cli(t, "", "work", "--group", "block", "--max", "1", "--", "/bin/false").says(t, exitOK)
		cli(t, "question", "call", "--repo", "acme/api", "--group", "block", "--wait", "300ms").
			says(t, exitFailure, "now blocks this repository", "--sequence 1")
	})
	t.Run("a call that nobody answers", func(t *testing.T) {
		cli(t, "question", "send", "--repo", "acme/web", "--id", "q").says(t, exitOK) // a busy node may take longer than the call waits
		cli(t, "question", "call", "--repo", "acme/web", "--id", "q", "--group", "idle", "--wait", "300ms").says(t, exitFailure, "idle: no_worker", "work --group idle")
	})
	t.Run("a dead letter that was redriven", func(t *testing.T) {
		redrive := []string{"dead", "redrive", "--group", "block", "--repo", "acme/api", "--sequence", "1"}
		if r := cli(t, "", redrive...); r.code != exitOK || r.out != "redriven: 1\n" || r.err != "" {
			t.Errorf("the first time: %+v", r)
		}
		cli(t, "", redrive...).says(t, exitOK, "redriven: 0", "no dead letter was selected")
	})
	t.Run("a file without dead letters", func(t *testing.T) {
		cli(t, "", "dead", "import", "-").says(t, exitOK, "has no dead letters")
	})
	t.Run("a delivery time", func(t *testing.T) {
		cli(t, "later", "send", "--repo", "acme/later", "--deliver-after", "1h").says(t, exitOK)
		cli(t, "behind", "send", "--repo", "acme/later").says(t, exitOK)
		cli(t, "q", "call", "--repo", "acme/later", "--group", "idle", "--wait", "300ms").says(t, exitFailure, "a delay of 1h")
		startCommand(t, "work", "--group", "reviewers", "--exit-when-empty", "--", "true").await(t, "some for a delivery time")
	})
}
