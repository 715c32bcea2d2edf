package access

import (
	"context"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// When a key is unknown, a node asks meta's leader whether the key was just created. questionInterval is the interval between such
// questions for the whole cluster. So each node pauses for questionInterval multiplied by the number of nodes.
const questionInterval = 100 * time.Millisecond

// newQuestions returns the Rounds that refresh the node's keys when a caller presents an unknown key. Anybody can trigger this refresh
// with an invented key, so it runs much less often than the refresh for authenticated callers.
func newQuestions(c Cluster) *Rounds {
	return NewRounds(
		func() error { return c.Confirm(context.Background()) },
		func() time.Duration { return questionInterval * time.Duration(max(c.Size(), 1)) })
}

// askForNewKeys refreshes the node's keys before an unknown key is refused, because the key may be new. If the caller is flooding the node,
// it does not wait for a refresh that is already running. It gets the result of the previous refresh instead.
func (c *Caller) askForNewKeys(ctx context.Context) error {
	if !c.gate.running.Load() {
		return errStarting
	}
	ask := c.gate.questions.Wait
	if c.gate.penalties.flooding(c.offender()) {
		ask = c.gate.questions.WaitIfIdle
	}
	if ask(ctx) != nil {
		c.refused.Store(true)
		return errUnconfirmed
	}
	return nil
}

// unsignedWait is how long an unsigned webhook waits until meta has a leader. The leader must confirm that the repository needs no
// signature. Without the wait, webhooks would be refused during every election, and many senders never resend them.
const unsignedWait = 3 * time.Second

// AskForWebhookKeys refreshes the node's keys when the node knows no webhook key for a repository. It skips the refresh
// if the cluster has no keys at all, because such a cluster cannot have created a webhook key.
func (c *Caller) AskForWebhookKeys(ctx context.Context) error {
	if c.gate.Required() {
		return c.askForNewKeys(ctx)
	}
	if t := c.gate.current(); len(t.byID) == 0 && t.fileKey == nil {
		return nil
	}
	for end := time.Now().Add(unsignedWait); ; {
		err := c.CatchUp(ctx)
		if err == nil || time.Now().After(end) || !cadence.Sleep(ctx, questionInterval) {
			return err
		}
	}
}

// CatchUp waits until this node has applied every change that meta had stored when the call began. The error is a *refuse.Refusal.
func (c *Caller) CatchUp(ctx context.Context) error {
	switch {
	case c == nil:
		return nil
	case !c.gate.running.Load():
		return errStarting
	}
	return c.gate.cfg.Cluster.Confirm(ctx)
}
