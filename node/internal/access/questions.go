package access

import (
	"context"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// questionInterval is the mean time between two queries to meta about unknown keys, in the whole cluster. Each node
// therefore multiplies it by the number of nodes.
const questionInterval = 100 * time.Millisecond

// newQuestions returns the Rounds that refresh the node's keys when a caller's key is unknown, because the key may be
// new. Anybody can trigger these rounds, so they run much less often than the rounds for admitted callers.
func newQuestions(c Cluster) *Rounds {
	return NewRounds(
		func() error { return c.Confirm(context.Background()) },
		func() time.Duration { return questionInterval * time.Duration(max(c.Size(), 1)) })
}

// askForNewKeys brings the node's keys up to date before the caller is refused. A caller that floods the node does not
// queue for a refresh, and may get the result of the previous refresh.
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

// unsignedWait is how long a webhook that needs no key waits for meta to have a leader. An election must not cause a
// refusal, because many senders do not resend.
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
