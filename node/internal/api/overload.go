package api

import (
	"fmt"

	"github.com/waystation/waystation/actors/refuse"
)

// overloadCounter counts requests that are refused for lack of memory. It may be nil.
type overloadCounter func(reason, message string, n int)

// CountOverloads sets the function that is called for each request refused for lack of memory.
// count must not block. CountOverloads must be called before LimitResponses, and before the first
// request is served.
func (c *Calls) CountOverloads(count func(reason, message string, n int)) { c.overloads = count }

// RefuseOverload returns the refusal for a request that does not fit into the budget b, and counts the refusal. The purpose describes b in the message.
func (c *Calls) RefuseOverload(reason, purpose string, b *ByteBudget, bytes int64) error {
	return c.overloads.refuse(reason, purpose, b, bytes)
}

func (count overloadCounter) refuse(reason, purpose string, b *ByteBudget, bytes int64) error {
	message := fmt.Sprintf("the node's memory for %s is full (%d MiB, a share of --memory-limit); try again later, or fewer at a time", purpose, b.limit>>20)
	if count != nil {
		count(reason, message, 1)
	}
	return &refuse.Refusal{Code: refuse.CodeResourceExhausted, RetryAfter: b.retryAfter(bytes), Message: message}
}
