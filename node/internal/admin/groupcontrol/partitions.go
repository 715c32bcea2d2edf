package groupcontrol

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
)

const (
	// stepTimeout limits a count, and the marking. It outlasts an election, and both together end
	// before the command line gives up, so that the user gets the remedy.
	stepTimeout = 5 * time.Second
	// attemptTimeout limits one call, whose leader may have been cut off.
	attemptTimeout = 2 * time.Second
	retryDelay     = 50 * time.Millisecond
)

// inAllPartitions calls step for all partitions at once, and retries each until it succeeds or
// stepTimeout has passed. The refusal for partitions that failed is made of failure and remedy.
func (c *Control) inAllPartitions(ctx context.Context, failure, remedy string, step func(context.Context, repository.PartitionID) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	errs := parallel.Times(len(c.cfg.Partitions), func(p int) error {
		return retry(ctx, func(ctx context.Context) error { return step(ctx, repository.PartitionID(p)) })
	})
	failed, first := 0, 0
	for p := len(errs) - 1; p >= 0; p-- {
		if r, ok := errors.AsType[*refuse.Refusal](errs[p]); ok && r.Code == refuse.CodeUnauthenticated {
			return r // the leader knows that the key has ended, so a repetition cannot help
		}
		if errs[p] != nil {
			failed, first = failed+1, p
		}
	}
	if failed == 0 {
		return nil
	}
	return &refuse.Refusal{
		Code: refuse.CodeUnavailable, RetryAfter: time.Second,
		Message: fmt.Sprintf("%d of %d partitions %s (partition %d: %v); %s", failed, len(errs), failure, first, errs[first], remedy),
	}
}

var errNoAnswer = errors.New("no answer in time")

// retry calls attempt until it succeeds, is refused for good, or ctx ends. It returns the last error
// that says more than that the time ran out.
func retry(ctx context.Context, attempt func(context.Context) error) error {
	last := errNoAnswer
	for {
		limited, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := attempt(limited)
		if limited.Err() == nil {
			last = err
		}
		cancel()
		if r, ok := errors.AsType[*refuse.Refusal](err); err == nil || ok && !r.Retriable() {
			return err
		}
		if !cadence.Sleep(ctx, retryDelay) {
			return last
		}
	}
}

// callLeader sends a request to its partition's leader. If that is this node, it calls local instead.
func callLeader[Response any, Request interface {
	proto.Message
	GetPartition() uint32
}](ctx context.Context, c *Control, req Request, method string, local func(context.Context, Request) (*Response, error)) (*Response, error) {
	resp := new(Response)
	isLocal, err := c.cfg.CallLeader(ctx, repository.PartitionID(req.GetPartition()), method, req, resp)
	if isLocal {
		return local(ctx, req)
	}
	return resp, err
}

// askAll calls ask once for each partition, all at the same time.
func askAll[T any](c *Control, ask func(partition uint32) (T, error)) (answers []T, errs []error) {
	answers = make([]T, len(c.cfg.Partitions))
	return answers, parallel.Times(len(answers), func(p int) (err error) {
		answers[p], err = ask(uint32(p))
		return err
	})
}
