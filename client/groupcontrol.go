package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// GroupCount is the number of packets that a group had not settled at one moment.
type GroupCount struct {
	Packets uint64
	// Estimated is true if a new start, a seek or a purge had not reached all repositories yet.
	Estimated bool
	// Mark identifies the moment, for [Client.PurgeGroup].
	Mark string
}

// CountGroup counts the packets that a group has not settled. It changes nothing.
func (c *Client) CountGroup(ctx context.Context, name string) (*GroupCount, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.PurgeGroup, &waystationv1.PurgeGroupRequest{Group: name})
	if err != nil {
		return nil, fmt.Errorf("count group %q: %w", name, err)
	}
	return &GroupCount{Packets: resp.GetPackets(), Estimated: resp.GetCounting(), Mark: resp.GetMark()}, nil
}

// PurgeGroup removes from a group the packets that [Client.CountGroup] counted when it returned mark.
// Later packets stay. It blocks until every partition has stored the request, and may be repeated.
func (c *Client) PurgeGroup(ctx context.Context, name, mark string) error {
	var err error = &Error{Code: CodeInvalidArgument, Field: "mark", Message: "is empty: pass the mark that CountGroup returned"}
	if mark != "" {
		_, err = unary(ctx, c, waystationv1.WaystationClient.PurgeGroup, &waystationv1.PurgeGroupRequest{Group: name, Mark: mark})
	}
	return wrapf(err, "purge group %q", name)
}

type acceptLossKey struct{}

// AcceptLoss returns a context in which a seek or a change of settings may destroy data, like --yes on the command line. Otherwise such
// a call changes nothing. Its error then has the code [CodeInvalidArgument], the field "accept_loss", and the counts in its message.
func AcceptLoss(ctx context.Context) context.Context {
	return context.WithValue(ctx, acceptLossKey{}, true)
}

func acceptsLoss(ctx context.Context) bool { return ctx.Value(acceptLossKey{}) != nil }

// SeekGroup makes a group continue with the stored packets that were accepted at or after a time: it
// skips earlier packets, and gets later ones again even if it has settled them. Settled packets are
// stored only while another group needs them or the namespace keeps them. time.Unix(0, 0) selects all
// stored packets. Skipping a packet needs [AcceptLoss], and a time whose packets may be deleted is refused.
// SeekGroup blocks until every partition has stored the request.
func (c *Client) SeekGroup(ctx context.Context, name string, to time.Time) error {
	req := &waystationv1.SeekGroupRequest{Group: name, To: timestamppb.New(to), AcceptLoss: acceptsLoss(ctx)}
	_, err := unary(ctx, c, waystationv1.WaystationClient.SeekGroup, req)
	return wrapf(err, "seek group %q", name)
}

// SeekStatefulGroup is like [Client.SeekGroup] for a stateful group. If resetState is true, the states of all its repositories are
// deleted. Otherwise they stay, although they may include packets that the group now gets again.
func (c *Client) SeekStatefulGroup(ctx context.Context, name string, to time.Time, resetState bool) error {
	req := &waystationv1.SeekGroupRequest{Group: name, To: timestamppb.New(to), State: "keep", AcceptLoss: acceptsLoss(ctx)}
	if resetState {
		req.State = "reset"
	}
	_, err := unary(ctx, c, waystationv1.WaystationClient.SeekGroup, req)
	return wrapf(err, "seek group %q", name)
}

// EndedWaits counts the repositories whose next packet no longer waits, by what the packet waited for.
type EndedWaits struct{ Backoffs, Delays, Debounces uint64 }

// RetryNow ends the back-off, delay or debounce of a repository's next packet in one group. All counts are 0 if the
// packet had no such wait.
func (c *Client) RetryNow(ctx context.Context, group, repo string) (EndedWaits, error) {
	return c.retryNow(ctx, &waystationv1.RetryNowRequest{Group: group, RepoId: repo})
}

// RetryAllNow ends the back-offs of all of a group's repositories. Delays and debounces stay, whatever the last
// argument is. It blocks until all partitions are finished, and may be repeated.
func (c *Client) RetryAllNow(ctx context.Context, group string, _ bool) (EndedWaits, error) {
	return c.retryNow(ctx, &waystationv1.RetryNowRequest{Group: group, All: true, BackoffOnly: true})
}

func (c *Client) retryNow(ctx context.Context, req *waystationv1.RetryNowRequest) (EndedWaits, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.RetryNow, req)
	return EndedWaits{resp.GetBackoffs(), resp.GetDelays(), resp.GetDebounces()}, wrapf(err, "retry in group %q", req.GetGroup())
}

// Promote makes a repository the next that a worker of the group gets, until the packets that wait now are finished.
// Their order stays, and so does a back-off or delay. It returns false if no packet of the repository waits for the group.
func (c *Client) Promote(ctx context.Context, group, repo string) (bool, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.PromoteRepository, &waystationv1.PromoteRepositoryRequest{Group: group, RepoId: repo})
	return resp.GetPromoted(), wrapf(err, "promote %s in group %q", repo, group)
}

// QueuePosition estimates what a waiting packet waits behind.
type QueuePosition struct {
	// Queued is false if the packet does not wait for its turn, for example because it is delayed, running or finished.
	Queued bool
	// Ahead is the number of packets that go first. If AtLeast is true, not all of them were counted.
	Ahead   uint64
	AtLeast bool
	// Wait is how long they take at the last minute's speed. It is 0 if that speed is unknown.
	Wait time.Duration
}

// QueuePosition estimates how many of a group's packets are ahead of a packet. The sequence 0 selects the repository's next packet.
func (c *Client) QueuePosition(ctx context.Context, group, repo string, sequence uint64) (QueuePosition, error) {
	x, err := unary(ctx, c, waystationv1.WaystationClient.GetPosition, &waystationv1.GetPositionRequest{Group: group, RepoId: repo, Sequence: sequence})
	return QueuePosition{x.GetQueued(), x.GetAhead(), x.GetAtLeast(), x.GetWait().AsDuration()}, wrapf(err, "find the position of %s in group %q", repo, group)
}
