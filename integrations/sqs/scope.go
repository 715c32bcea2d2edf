package sqs

import (
	"crypto/rand"
	"strings"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/protocol/fifoqueue"
)

// newPrefix returns the prefix for the repositories of a new queue. The prefix decides where a deduplication id counts.
// So DeduplicationScope cannot be changed later.
func newPrefix(name, scope string) string {
	incarnation := strings.ToLower(rand.Text()[:8])
	if strings.HasSuffix(name, fifoSuffix) && scope != "messageGroup" {
		incarnation = fifoqueue.Wide + incarnation
	}
	return "sqs/" + name + "/" + incarnation + "/"
}

// scope returns the DeduplicationScope that is in effect. It can differ from the requested scope in the queue's label.
func (q *queue) scope() string {
	if fifoqueue.WidePrefix(q.prefix) == "" {
		return "messageGroup"
	}
	return "queue"
}

// checkScope refuses a change of DeduplicationScope. An empty value is no change.
func (q *queue) checkScope(value string) error {
	if value == "" || value == q.scope() {
		return nil
	}
	return awswire.Errorf(awswire.InvalidAttributeValue, "Invalid value for the parameter DeduplicationScope. Reason: This queue has the scope %s, "+
		"which cannot be changed. Create another queue with the scope %s, and move to it.", q.scope(), value)
}
