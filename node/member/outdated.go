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
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	"github.com/waystation/waystation/storage"
)

// A copy of this data folder may have run in its place, and replicas may have been replaced there: meta then counts others on this node
// than the folder has. No leader sends anything to those in the folder. For the partitions the map says which replicas follow them. Of
// meta's own replica it cannot, since the map comes through that replica: the other nodes are asked.

const (
	// metaLeaderWait is how long a node that has started waits for a leader of meta before it asks the others for its replica,
	// and between two times. metaAsk is what one answer may take.
	metaLeaderWait   = 3 * time.Second
	peerQueryTimeout = 2 * time.Second
)

// replaceStaleMetaReplica replaces this node's replica of meta, if the other nodes count another one here.
func (m *Member) replaceStaleMetaReplica(p *Parts) {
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
	own := m.Belonging().Replica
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

// replaceCopiedReplica has meta give this node another replica of a group instead of one that was in a copy of the data folder: that has acknowledged
// entries which this folder lacks, so that nobody may vote under its id any more. First all is kept that only the replica in this folder has.
func (m *Member) replaceCopiedReplica(p *Parts, g storage.GroupID, copied storage.ReplicaID) (next storage.ReplicaID, err error) {
	if err := m.saveForgottenEntries(p, g); err != nil {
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

var errRetryReplace = errors.New("meta has to change the group's voters first")

// queryMetaReplica asks the other nodes which replica of meta is on this node. That also records its start. ErrRefused says that
// the cluster will not have this node.
func (m *Member) queryMetaReplica() (id storage.ReplicaID, err error) {
	ctx, cancel := context.WithTimeout(m.ctx, peerQueryTimeout)
	defer cancel()
	b := m.Belonging()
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

// remoteCopyError is a meta.ErrCopy in the words of another node.
type remoteCopyError struct{ text string }

func (c *remoteCopyError) Error() string { return c.text }
func (c *remoteCopyError) Unwrap() error { return meta.ErrCopy }

// skippedStarts is by how much a node that was refused for a copy raises the counter of its starts: the copy may have been started many times, and the next start
// of the original has to be a later one.
const skippedStarts = 1000

// failRefused ends this node, since the cluster will not have it as it is.
func (m *Member) failRefused(why error) {
	if errors.Is(why, meta.ErrCopy) {
		id := m.cfg.Identity
		id.Boot += skippedStarts
		if err := identity.Keep(m.cfg.Log, id); err != nil {
			m.log.Error("the next start may be refused, too", "err", err)
		}
	}
	m.cfg.Fatal(why)
}

// deleteStaleReplicas deletes the partitions' replicas that the folder still has and meta has given up while another folder ran in the place of this
// one: the map names them no more. It begins once meta has recorded this start, and is done once the map is as new as that. It returns the map as
// it is afterwards.
func (m *Member) deleteStaleReplicas(p *Parts, v *meta.View) *meta.View {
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
		if !v.Doomed(r.Group, r.Replica) {
			continue // the map is too old to know it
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

func (m *Member) deleteStaleReplica(p *Parts, r storage.ReplicaMeta) error {
	if errors.Is(p.Engine.Status(r.Group).Err, cluster.ErrNoGroup) {
		// It has to run to be compared and deleted.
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
		p.Meta.Await(ctx, func(v *meta.View) bool { return v.Doomed(r.Group, copied) }) // else the copy's would be begun
	}
	return m.removeFromEngine(p, r.Group)
}

var errNotCompared = errors.New("no other node can say yet whether the cluster has forgotten entries that this replica has")

// compareWithGroup finds out whether a replica that is about to be deleted has committed entries that its group has forgotten. As long as it
// is a member, its leader's messages tell. But it may have been replaced while this node was down.
func (m *Member) compareWithGroup(p *Parts, g storage.GroupID) error {
	own := p.Engine.Status(g)
	if own.Err != nil {
		return nil // it is damaged, or was compared
	}
	ctx, cancel := context.WithTimeout(m.ctx, peerQueryTimeout)
	defer cancel()
	reports := askAll(ctx, m, nil, func(ctx context.Context, peer peerv1.PeerClient) (*peerv1.ReportResponse, error) {
		return peer.Report(ctx, &peerv1.ReportRequest{Terms: true})
	})
	best, silent := newestReport(g, reports)
	if best == nil {
		others := slices.ContainsFunc(p.Meta.View().GroupReplicas(g), func(r meta.Replica) bool { return r.State.Runs() && r.Node != m.cfg.Identity.Node })
		if silent || !others {
			return nil // the other builds do not tell, or there is nobody
		}
		return m.retryComparison(p)
	}
	terms, err := replica.ParseTerms(best.GetTerms())
	if err != nil {
		return fmt.Errorf("compare group %d with replica %d: %w", g, best.GetReplica(), err)
	}
	agreed := replica.Agreed{To: best.GetTermsTo(), Terms: terms, By: storage.ReplicaID(best.GetReplica()), Term: best.GetTerm()}
	if err := p.Engine.Compare(g, agreed); err != nil {
		return err
	}
	if p.Engine.Status(g).Err == nil && agreed.To < own.Commit {
		return m.retryComparison(p)
	}
	return nil
}

// retryComparison has the comparison made again, unless this node was removed: the others may talk to it no more.
func (m *Member) retryComparison(p *Parts) error {
	if self, _ := p.Meta.View().Node(m.cfg.Identity.Node); self.State == meta.NodeRemoved {
		return nil
	}
	return errNotCompared
}

// newestReport returns the report on group g that knows most of what is committed: of the highest term, as a node that has just come back may
// have more entries, and others. silent says that there are nodes of earlier builds, which do not tell.
func newestReport(g storage.GroupID, reports map[identity.NodeID]*peerv1.ReportResponse) (best *peerv1.GroupReport, silent bool) {
	for _, report := range reports {
		for _, r := range report.GetGroups() {
			switch {
			case storage.GroupID(r.GetGroup()) != g || r.GetError() != "":
			case len(r.GetTerms()) == 0:
				silent = true
			case best == nil || cmp.Or(cmp.Compare(r.GetTerm(), best.GetTerm()), cmp.Compare(r.GetTermsTo(), best.GetTermsTo())) > 0:
				best = r
			}
		}
	}
	return best, silent
}
