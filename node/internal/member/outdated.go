package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
	"github.com/waystation/waystation/storage"
)

// This file handles an outdated data folder. A copy of the folder may have run as this node, and
// replicas may have been replaced during that time. The replicas that meta lists for this node then
// differ from those in the folder, and no leader contacts the folder's replicas. The placement map
// names the successor of a partition's replica. It cannot name the successor of the meta replica,
// because the map arrives through that replica. This node therefore asks the other nodes.

const (
	// metaLeaderWait is how long a started node waits for a meta leader before it asks other nodes
	// for its meta replica, and the time between such queries. peerQueryTimeout limits one query.
	metaLeaderWait   = 3 * time.Second
	peerQueryTimeout = 2 * time.Second
)

// replaceStaleMetaReplica replaces the local meta replica if the other nodes list a newer one for
// this node.
func (m *Member) replaceStaleMetaReplica(p *Components) {
	st := p.Engine.Status(meta.MetaGroup)
	if st.Leader != 0 {
		m.metaLeaderSeen.Store(true)
	}
	if m.metaQueriedAt.IsZero() {
		m.metaQueriedAt = m.startedAt
	}
	if m.metaLeaderSeen.Load() || st.Err != nil || time.Since(m.metaQueriedAt) < metaLeaderWait {
		return
	}
	theirs, err := m.queryMetaReplica()
	m.metaQueriedAt = time.Now()
	own := m.Membership().Replica
	switch {
	case errors.Is(err, ErrRefused):
		m.failRefused(err)
		return
	case err != nil || theirs <= own:
		m.log.Debug("the other nodes know no newer replica of meta on this node", "own", own, "theirs", theirs, "err", err)
		return
	}
	m.log.Warn("a copy of this data folder has run in its place, and its replica of the cluster's own state was replaced: this node gets a new one", "replica", own, "copy", theirs)
	next, err := m.replaceCopiedReplica(p, meta.MetaGroup, theirs)
	if err == nil {
		err = m.switchMetaReplica(p, next)
	}
	if err != nil && m.ctx.Err() == nil {
		m.log.Error("replica of the cluster's own state is not replaced yet", "replica", own, "copy", theirs, "err", err)
	}
}

// replaceCopiedReplica asks meta for a successor of the replica copied, which ran in a copy of the
// data folder. That replica has acknowledged entries that this folder lacks, so its id must never
// vote again. Entries that only the local replica has are saved first.
func (m *Member) replaceCopiedReplica(p *Components, g storage.RaftGroupID, copied storage.ReplicaID) (next storage.ReplicaID, err error) {
	if err := m.saveLostEntries(p, g); err != nil {
		return 0, err
	}
	err = m.callMeta(func(ctx context.Context) error {
		next, err = p.Calls.ReplaceReplica(ctx, g, copied, "it was in a copy of the data folder")
		return err
	})
	if err == nil && next <= copied {
		err = errRetryReplace
	}
	return next, err
}

var errRetryReplace = errors.New("meta must change the group's voters first")

// queryMetaReplica asks the other nodes for the id of this node's meta replica. The request also
// records this start. It returns ErrRefused if the cluster refuses this node.
func (m *Member) queryMetaReplica() (id storage.ReplicaID, err error) {
	ctx, cancel := context.WithTimeout(m.ctx, peerQueryTimeout)
	defer cancel()
	b := m.Membership()
	q := &peerv1.JoinRequest{Node: m.nodeProto(), ClusterName: b.Name, ClusterId: b.Cluster[:]}
	for _, x := range m.joinCandidates(ctx, nil) {
		if x.Cluster != b.Cluster {
			continue
		}
		peer, callErr := m.pool.Peer(x.Node.String(), x.Peer)
		if callErr != nil {
			err = errors.Join(err, callErr)
			continue
		}
		response, callErr := peer.Join(ctx, q)
		switch status.Code(callErr) {
		case codes.OK:
			return storage.ReplicaID(response.GetMetaReplica()), nil
		case codes.AlreadyExists, codes.FailedPrecondition:
			text := status.Convert(callErr).Message()
			if strings.Contains(text, meta.ErrCopy.Error()) {
				return 0, fmt.Errorf("%w: %w", ErrRefused, &remoteCopyError{text})
			}
			return 0, fmt.Errorf("%w: %s", ErrRefused, text)
		}
		err = errors.Join(err, fmt.Errorf("%s: %w", x.Name, callErr))
	}
	return 0, err
}

// remoteCopyError is a meta.ErrCopy with the text that another node sent.
type remoteCopyError struct{ text string }

func (c *remoteCopyError) Error() string { return c.text }
func (c *remoteCopyError) Unwrap() error { return meta.ErrCopy }

// skippedStarts is added to the boot counter of a node that was refused as a copy. The copy may
// have started many times, and the original's next start needs a higher counter.
const skippedStarts = 1000

// failRefused stops this node because the cluster has refused it.
func (m *Member) failRefused(why error) {
	if errors.Is(why, meta.ErrCopy) {
		id := m.cfg.Identity
		id.Boot += skippedStarts
		if err := identity.Save(m.cfg.Log, id); err != nil {
			m.log.Error("the next start may be refused, too", "err", err)
		}
	}
	m.cfg.Fatal(why)
}

// deleteStaleReplicas deletes the local partition replicas that meta gave up while a copy of this
// folder was running, and that are no longer in the map. It starts once meta has recorded this
// start, and is finished once the local view includes that start and no such replica is left. It
// returns the view to continue with.
func (m *Member) deleteStaleReplicas(p *Components, v *meta.View) *meta.View {
	if m.staleReplicasDeleted || !m.startRecorded.Load() {
		return v
	}
	list, err := m.cfg.Log.Replicas()
	if err != nil {
		m.log.Error("cannot look for replicas that were replaced", "err", err)
		return v
	}
	self, _ := v.Node(m.cfg.Identity.Node)
	tidy := self.Life == m.cfg.Identity.Life
	for _, r := range list {
		_, known := v.Replica(r.Group, r.Replica)
		if known || r.Group == meta.MetaGroup || r.State != storage.ReplicaLive {
			continue
		}
		tidy = false
		if !v.MustDelete(r.Group, r.Replica) {
			continue // the replica is newer than this view
		}
		if err := m.deleteStaleReplica(p, r); err != nil && m.ctx.Err() == nil {
			m.log.Error("replica that was replaced is not deleted yet", "group", r.Group, "replica", r.Replica, "err", err)
		}
	}
	if m.staleReplicasDeleted = tidy; tidy {
		return v
	}
	return p.Meta.View()
}

func (m *Member) deleteStaleReplica(p *Components, r storage.ReplicaRecord) error {
	if errors.Is(p.Engine.Status(r.Group).Err, cluster.ErrNoGroup) {
		// The replica must be running to be compared and deleted.
		if err := p.Engine.JoinGroup(r.Group, r.Replica, p.Machine(r.Group)); err != nil && !errors.Is(err, cluster.ErrQuarantined) {
			return err
		}
	}
	if copied, ok := p.Meta.View().ReplicaOn(r.Group, m.cfg.Identity.Node); ok {
		if _, err := m.replaceCopiedReplica(p, r.Group, copied); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(m.ctx, peerQueryTimeout)
		defer cancel()
		p.Meta.Await(ctx, func(v *meta.View) bool { return v.MustDelete(r.Group, copied) }) // otherwise reconcile would start the copy's replica
	}
	return m.removeFromEngine(p, r.Group)
}

var errNotCompared = errors.New("no other node can say yet whether the cluster has forgotten entries that this replica has")

// compareWithGroup checks whether a replica that is about to be deleted has committed entries that
// its group has lost. A group member learns this from its leader's messages, but this replica may
// have been replaced while the node was down.
func (m *Member) compareWithGroup(p *Components, g storage.RaftGroupID) error {
	own := p.Engine.Status(g)
	if own.Err != nil {
		return nil // it is damaged, or was already compared
	}
	ctx, cancel := context.WithTimeout(m.ctx, peerQueryTimeout)
	defer cancel()
	reports, _ := peers.Ask(ctx, m.All(), peerv1.PeerClient.Report, nil, &peerv1.ReportRequest{Terms: true})
	best, silent := newestReport(g, reports)
	if best == nil {
		others := slices.ContainsFunc(p.Meta.View().RaftGroupReplicas(g), func(r meta.Replica) bool { return r.State.Runs() && r.Node != m.cfg.Identity.Node })
		if silent || !others {
			return nil // another replica has no terms to compare, or there is none
		}
		return m.retryComparison(p)
	}
	terms, err := replica.ParseTerms(best.GetTerms())
	if err != nil {
		return fmt.Errorf("compare group %d with replica %d: %w", g, best.GetReplica(), err)
	}
	agreed := replica.CommittedLog{To: best.GetTermsTo(), Terms: terms, Reporter: storage.ReplicaID(best.GetReplica()), Term: best.GetTerm()}
	if err := p.Engine.CompareCommitted(g, agreed); err != nil {
		return err
	}
	if p.Engine.Status(g).Err == nil && agreed.To < own.Commit {
		return m.retryComparison(p)
	}
	return nil
}

// retryComparison returns the error that makes the caller compare again later. It returns nil if
// this node was removed, because the other nodes may no longer answer it.
func (m *Member) retryComparison(p *Components) error {
	if self, _ := p.Meta.View().Node(m.cfg.Identity.Node); self.State == meta.NodeRemoved {
		return nil
	}
	return errNotCompared
}

// newestReport returns the report on group g with the highest term, and within that term the
// highest commit index. The term comes first because a node that just restarted may have more
// entries, but different ones. silent is true if a replica has reported no terms.
func newestReport(g storage.RaftGroupID, reports map[identity.NodeID]*peerv1.ReportResponse) (best *peerv1.GroupReport, silent bool) {
	for _, report := range reports {
		for _, r := range report.GetGroups() {
			switch {
			case storage.RaftGroupID(r.GetGroup()) != g || r.GetError() != "":
			case len(r.GetTerms()) == 0:
				silent = true
			case best == nil || cmp.Or(cmp.Compare(r.GetTerm(), best.GetTerm()), cmp.Compare(r.GetTermsTo(), best.GetTermsTo())) > 0:
				best = r
			}
		}
	}
	return best, silent
}
