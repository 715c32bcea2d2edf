package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/refuse"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Each unordered packet has a repository of its own, in any partition. A call that gets the sender's name first serves the
// repository of that name. The node that the client has called then adds the unordered packets. A leader never does
// that for a forwarded request, so each packet is covered once.

// UnorderedIndex finds the unordered packets that were sent under a name, in the namespace of the context. It asks all leaders, and checks no permission.
type UnorderedIndex interface {
	// FindUnordered returns a page of long names in order, and the value of `after` for the next page, which is empty at the end. With an
	// id, it returns only the names that have such a packet. The result is not complete if a partition did not answer.
	FindUnordered(ctx context.Context, name, packetID, after string, limit uint32) (repos []string, next string, complete bool)
	// SumUnordered counts the packets in one group, or in all groups if the group's name is empty.
	SumUnordered(ctx context.Context, name, group string) *peerv1.UnorderedCount
}

// unorderedIndex returns the cluster's index. It is nil on the peer port.
func (c *Calls) unorderedIndex() UnorderedIndex {
	if x, ok := c.cluster.(interface{ Unordered() UnorderedIndex }); ok && !c.forPeers {
		return x.Unordered()
	}
	return nil
}

var refusedUnorderedUnknown = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: time.Second,
	Message: "a partition did not answer, and may hold unordered packets of this name; send again",
}

// hasUnordered reports whether a call must continue with a name's unordered packets. If a partition does not
// answer, and the others have none, the name of an existing repository counts as one that has only ordered packets.
func (c *Calls) hasUnordered(ctx context.Context, name string) bool {
	index := c.unorderedIndex()
	if index == nil {
		return false
	}
	repos, next, complete := index.FindUnordered(ctx, name, "", "", 1)
	if found := len(repos) > 0 || next != ""; found || complete {
		return found
	}
	_, err := c.describeRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: name})
	return err != nil
}

// nextDeadCursor returns the cursor that follows a page of dead letters. After a repository's own, its name's unordered packets follow.
func (c *Calls) nextDeadCursor(ctx context.Context, q *query.DeadLetterQuery, next string) string {
	if next == "" && q.Repo != "" && !query.IsUnorderedCursor(q.Cursor) && c.hasUnordered(ctx, q.Repo) {
		return query.FirstUnorderedCursor
	}
	return next
}

// addUnordered adds the unordered packets of the requested name to a repository's description. It reports whether the name has any.
func (c *Calls) addUnordered(ctx context.Context, q *waystationv1.GetRepositoryRequest, out *waystationv1.GetRepositoryResponse) (found bool, err error) {
	index := c.unorderedIndex()
	if index == nil {
		return false, nil
	}
	sum := index.SumUnordered(ctx, q.GetRepoId(), q.GetGroup())
	if sum.GetIncomplete() && !sum.GetFound() && out.GetHead() == 0 && c.hasUnordered(ctx, q.GetRepoId()) {
		return false, refusedUnorderedUnknown
	}
	out.Backlog, out.BacklogBytes, out.Incomplete = out.Backlog+sum.GetBacklog(), out.BacklogBytes+sum.GetBacklogBytes(), sum.GetIncomplete()
	for _, lanes := range sum.GetGroups() {
		at := slices.IndexFunc(out.Groups, func(g *waystationv1.GroupCursor) bool { return g.GetGroup() == lanes.GetGroup() })
		if at < 0 {
			idle := &waystationv1.LaneStatus{Reason: string(diagnosis.Idle), Text: "nothing waits"}
			at, out.Groups = len(out.Groups), append(out.Groups, &waystationv1.GroupCursor{Group: lanes.GetGroup(), Status: idle})
		}
		if err := c.addUnorderedLanes(ctx, out.Groups[at], lanes.GetPackets(), sum.GetIncomplete()); err != nil {
			return false, err
		}
	}
	return sum.GetFound(), nil
}

// addUnorderedLanes adds unordered packets to a group's counts. The oldest packet's status becomes the group's, unless an ordered packet needs it.
func (c *Calls) addUnorderedLanes(ctx context.Context, g *waystationv1.GroupCursor, x *waystationv1.UnorderedPackets, capped bool) error {
	if x.GetOldestRepoId() != "" {
		oldest, err := c.GetRepository(ctx, &waystationv1.GetRepositoryRequest{RepoId: x.GetOldestRepoId(), Group: g.GetGroup()})
		if err != nil && !isNotFound(err, "repo_id") {
			return err
		}
		for _, lane := range oldest.GetGroups() {
			if x.Status = lane.GetStatus(); g.GetWaiting() == 0 && (g.GetDeadLetters() == 0 || lane.GetWaiting() > 0) {
				g.Status, g.LastError = lane.GetStatus(), lane.GetLastError()
			}
		}
	}
	g.Unordered, g.Waiting, g.DeadLetters = x, g.Waiting+x.GetWaiting()+x.GetRunning(), g.DeadLetters+x.GetDeadLetters()
	g.WaitingCapped, g.DeadLettersCapped = g.WaitingCapped || capped, g.DeadLettersCapped || capped
	return nil
}

// explainUnordered corrects the refusal of a call that needs sequences, if the name has unordered packets. The index may be nil.
func explainUnordered(ctx context.Context, index UnorderedIndex, name string, err error) error {
	if index == nil || !isNotFound(err, "repo_id") && !isNotFound(err, "sequence") {
		return err
	}
	if repos, _, _ := index.FindUnordered(ctx, name, "", "", 1); len(repos) == 0 {
		return err
	}
	r := *ErrorOf(err)
	if r.Field == "repo_id" {
		r.Message = "this name has no ordered packets"
	}
	r.Message += "; its unordered packets have no common sequence: give a packet's id, or its long name, which begins with " + name + wire.UnorderedMarker
	return &r
}

// ImportedRepoOf returns the long name of the requested packet if it is unordered and was imported, or else "". Such a packet
// keeps its long name under a new id, so the name must be searched. The index may be nil.
func ImportedRepoOf(ctx context.Context, index UnorderedIndex, q PacketRequest) (string, error) {
	if index == nil || UnorderedRepoOf(q) == "" || !strings.HasPrefix(q.GetPacketId(), wire.ImportedIDPrefix) {
		return "", nil
	}
	var all []string
	for after, more := "", true; more && len(all) < 2; more = after != "" {
		repos, next, complete := index.FindUnordered(ctx, q.GetRepoId(), q.GetPacketId(), after, 2)
		if all, after = append(all, repos...), next; !complete {
			return "", refusedUnorderedUnknown
		}
	}
	if len(all) > 1 { // dead letters with the same content get the same id
		return "", refuse.Invalid("repo_id", fmt.Sprintf("has several imported packets with this id, such as in %s and %s: give the long name", all[0], all[1]))
	}
	return cmp.Or(all...), nil
}

func isNotFound(err error, field string) bool {
	r, ok := errors.AsType[*refuse.Refusal](err)
	return ok && r.Code == refuse.CodeNotFound && r.Field == field
}
