package groupcontrol

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// RetryNow ends the wait of one repository's next packet and those of its name's unordered packets, or the back-offs of all the group's repositories.
func (c *Control) RetryNow(ctx context.Context, q *waystationv1.RetryNowRequest) (*waystationv1.RetryNowResponse, error) {
	req := &peerv1.ExpediteRequest{Action: uint32(repository.EndWait), Sequence: q.GetSequence()}
	if q.GetBackoffOnly() || q.GetAll() { // a delay ends only if somebody names its repository
		req.Action = uint32(repository.EndBackoff)
	}
	switch {
	case q.GetAll() && (q.GetRepoId() != "" || q.GetSequence() != 0):
		return nil, refuse.Invalid("all", "replaces repo_id and sequence: name one repository, or ask for all")
	case q.GetAll():
		return c.retryAll(ctx, q.GetGroup(), req.GetAction(), nil)
	case q.GetRepoId() == "":
		return nil, refuse.Invalid("repo_id", "is missing: name a repository, or set all")
	}
	x, err := c.expediteRepo(ctx, q.GetGroup(), q.GetRepoId(), req)
	sum := &waystationv1.RetryNowResponse{}
	if err == nil && q.GetSequence() == 0 && c.cfg.Unordered != nil {
		if repos, _, _ := c.cfg.Unordered.FindUnordered(ctx, q.GetRepoId(), "", "", 1); len(repos) > 0 {
			sum, err = c.retryAll(ctx, q.GetGroup(), req.GetAction(), []byte(namespace.FromContext(ctx).ID.Qualify(wire.BaseRepo(repos[0]))))
		}
	}
	return addEnded(sum, x), err
}

// PromoteRepository makes a repository the next that a worker of the group gets. If none of its packets waits, it promotes the
// oldest waiting unordered packet of that name.
func (c *Control) PromoteRepository(ctx context.Context, q *waystationv1.PromoteRepositoryRequest) (*waystationv1.PromoteRepositoryResponse, error) {
	x, err := c.expediteRepo(ctx, q.GetGroup(), q.GetRepoId(), &peerv1.ExpediteRequest{Action: uint32(repository.Promote)})
	out := &waystationv1.PromoteRepositoryResponse{Promoted: x.GetPromoted() > 0}
	if err != nil || out.Promoted {
		return out, err
	}
	if out.UnorderedRepoId = c.oldestUnordered(ctx, q.GetGroup(), q.GetRepoId()); out.UnorderedRepoId != "" {
		x, err = c.expediteRepo(ctx, q.GetGroup(), out.UnorderedRepoId, &peerv1.ExpediteRequest{Action: uint32(repository.Promote)})
		out.Promoted = x.GetPromoted() > 0
	}
	return out, err
}

// oldestUnordered returns the long name of the oldest unordered packet of a name that waits for a group, or "".
func (c *Control) oldestUnordered(ctx context.Context, group, name string) string {
	if c.cfg.Unordered == nil {
		return ""
	}
	for _, g := range c.cfg.Unordered.SumUnordered(ctx, name, group).GetGroups() {
		if g.GetPackets().GetWaiting() > 0 {
			return g.GetPackets().GetOldestRepoId()
		}
	}
	return ""
}

func addEnded(sum *waystationv1.RetryNowResponse, x *peerv1.ExpediteResponse) *waystationv1.RetryNowResponse {
	sum.Backoffs, sum.Delays, sum.Debounces = sum.Backoffs+x.GetBackoffs(), sum.Delays+x.GetDelays(), sum.Debounces+x.GetDebounces()
	return sum
}

// expediteRepo completes req for one repository, and sends it to the repository's leader.
func (c *Control) expediteRepo(ctx context.Context, group, repo string, req *peerv1.ExpediteRequest) (*peerv1.ExpediteResponse, error) {
	stored, p, err := c.cfg.Repository(ctx, repo)
	if err != nil {
		return nil, err
	}
	id, err := c.cfg.Group(ctx, group)
	if err != nil {
		return nil, err
	}
	req.Partition, req.Group, req.Repo = uint32(p), uint32(id), []byte(stored)
	return c.callExpedite(ctx, req)
}

// retryAll ends the group's waits in rounds. In each round, every partition that is not finished handles its next lanes.
// With a stored name, it ends only the waits of that name's unordered packets.
func (c *Control) retryAll(ctx context.Context, group string, action uint32, name []byte) (*waystationv1.RetryNowResponse, error) {
	sum := &waystationv1.RetryNowResponse{}
	id, err := c.cfg.Group(ctx, group)
	if err != nil {
		return sum, err
	}
	return sum, inRounds(ctx, c, "some waits may have ended: repeat the request", func(x *peerv1.ExpediteResponse) bool { return len(x.GetNext()) == 0 },
		func(ctx context.Context, p repository.PartitionID, last *peerv1.ExpediteResponse) (*peerv1.ExpediteResponse, error) {
			return c.callExpedite(ctx, &peerv1.ExpediteRequest{
				Partition: uint32(p), Group: uint32(id), Action: action, After: last.GetNext(), Before: last.GetBefore(), Repo: name, Unordered: name != nil,
			})
		}, func(x *peerv1.ExpediteResponse) { addEnded(sum, x) })
}

func (c *Control) callExpedite(ctx context.Context, req *peerv1.ExpediteRequest) (*peerv1.ExpediteResponse, error) {
	return callLeader(ctx, c, req, peerv1.Peer_Expedite_FullMethodName, c.expediteLocally)
}

// Expedite implements peerv1.PeerServer.
func (c *Control) Expedite(ctx context.Context, q *peerv1.ExpediteRequest) (*peerv1.ExpediteResponse, error) {
	resp, err := c.expediteLocally(ctx, q)
	return resp, api.GRPCError(err)
}

// expediteLocally acts on a partition that this node leads.
func (c *Control) expediteLocally(ctx context.Context, q *peerv1.ExpediteRequest) (*peerv1.ExpediteResponse, error) {
	if action := q.GetAction(); action < uint32(repository.EndWait) || action > uint32(repository.Promote) {
		return nil, refuse.Invalid("action", "is unknown")
	}
	p, err := c.leader.current(ctx, q.GetPartition())
	if err != nil {
		return nil, err
	}
	resp := &peerv1.ExpediteResponse{}
	var repos []string
	unindexed := false
	err = p.View(func(m *repository.View) (err error) {
		repos, err = lanesToExpedite(m, q, resp)
		unindexed = len(q.GetRepo()) == 0 && m.Backfilling(repository.GroupID(q.GetGroup()))
		return err
	})
	if err == nil && unindexed {
		resp.Next = fromTheStart
		return resp, backfill(ctx, p, repository.GroupID(q.GetGroup()))
	}
	if err != nil || len(repos) == 0 {
		return resp, err
	}
	x := repository.Expedite{
		Group: repository.GroupID(q.GetGroup()), Action: repository.ExpediteAction(q.GetAction()),
		Seq: repository.Seq(q.GetSequence()), Before: resp.GetBefore(), Tag: rand.Uint64(),
	}
	if err := proposeExpedite(ctx, p, x, repos, resp); err != nil {
		return nil, err
	}
	return resp, nil
}

// lanesPerEntry is how many waits of a whole group one entry ends.
const lanesPerEntry = 512

// fromTheStart is a cursor before all lanes of the ready index.
var fromTheStart = []byte{byte(repository.PriorityHigh)}

// backfill adds some lanes to the ready index of a group that is new or has had no workers. Only that index lists the waits.
func backfill(ctx context.Context, p Partition, id repository.GroupID) error {
	return propose(ctx, p, func(e *repository.EntryBuilder) { e.AddBackfill(id, lanesPerEntry) })
}

var refusedWalking = &refuse.Refusal{
	Code: refuse.CodeUnavailable, RetryAfter: time.Second, Message: "the group's start, seek or purge has not reached all repositories yet",
}

// lanesToExpedite returns the request's repository if packets wait there, or else the next lanes that wait for a
// time. It stores in resp where the next request continues.
func lanesToExpedite(m *repository.View, q *peerv1.ExpediteRequest, resp *peerv1.ExpediteResponse) (repos []string, err error) {
	id := repository.GroupID(q.GetGroup())
	progress, ok := m.GroupProgress(id)
	if !ok {
		return nil, refusedNoGroup
	}
	if resp.Before = q.GetBefore(); resp.Before == 0 {
		resp.Before = progress.Index
	}
	if q.GetUnordered() {
		return unorderedLanes(m, q, resp)
	}
	if len(q.GetRepo()) > 0 {
		if lane, err := m.Lane(id, q.GetRepo()); err != nil || !lane.Waiting && lane.Blocked == 0 {
			return nil, err
		}
		return []string{string(q.GetRepo())}, nil
	}
	if progress.Walking {
		return nil, refusedWalking
	}
	later := m.LogTime() + 1
	lanes, next, _, err := m.ReadyLanesFrom(id, [...]int64{later, later, later}, q.GetAfter(), math.MaxInt64, lanesPerEntry, nil)
	for _, l := range lanes {
		repos = append(repos, l.Repo)
	}
	resp.Next = next
	return repos, err
}

// unorderedLanes is lanesToExpedite for the unordered packets of a name.
func unorderedLanes(m *repository.View, q *peerv1.ExpediteRequest, resp *peerv1.ExpediteResponse) (repos []string, err error) {
	list, next, err := m.UnorderedRepos(string(q.GetRepo()), string(q.GetAfter()), lanesPerEntry)
	for i := 0; i < len(list) && err == nil; i++ {
		var lane repository.LaneInfo
		if lane, err = m.Lane(repository.GroupID(q.GetGroup()), []byte(list[i].Name)); lane.Waiting {
			repos = append(repos, list[i].Name)
		}
	}
	resp.Next = []byte(next)
	return repos, err
}

// proposeExpedite applies x to each repository, and counts the effects in resp. After an error, resp must not be read.
func proposeExpedite(ctx context.Context, p Partition, x repository.Expedite, repos []string, resp *peerv1.ExpediteResponse) error {
	counts := map[repository.ExpediteEffect]*uint64{
		repository.BackoffEnded: &resp.Backoffs, repository.DelayEnded: &resp.Delays, repository.DebounceEnded: &resp.Debounces, repository.Promoted: &resp.Promoted,
	}
	return cadence.Await(ctx, func(done func(error)) {
		p.Command(func(e *repository.EntryBuilder) {
			for _, repo := range repos {
				x.Repo = []byte(repo)
				e.AddExpedite(&x)
			}
		}, func(res *repository.Results, err error) {
			if err == nil && res.Void {
				err = refuse.NotLeader
			}
			for i := 0; err == nil && i < len(res.Expedited); i++ {
				if out := res.Expedited[i]; out.Tag == x.Tag && out.Effect != repository.Unchanged {
					*counts[out.Effect]++
				}
			}
			done(err)
		})
	})
}
