package backup

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/protocol/partition"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage"
)

// Plan describes a recovery and the data that it may lose.
type Plan struct {
	ClusterID string `json:"cluster_id"`
	Cluster   string `json:"cluster"`
	// Node is the node that continues, and Folder is its data folder.
	Node   string `json:"node"`
	Folder string `json:"folder"`
	// GivenUp lists the members that are permanently removed.
	GivenUp []Member    `json:"given_up"`
	Groups  []GroupPlan `json:"groups"`
	// Done is true if the recovery was executed. Before is then the folder that holds the old
	// databases.
	Done   bool   `json:"done"`
	Before string `json:"before,omitempty"`
	// Overdue is set only if Done is true.
	Overdue
	// Keys are the valid keys, and are set only if Done is true. A revocation may have been lost.
	Keys []*waystationv1.Key `json:"-"`
	// Rules are set only if Done is true. A deletion may have been lost.
	Rules []*waystationv1.Rule `json:"-"`
}

// Member is a node of the cluster.
type Member struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

// GroupPlan describes the recovery of one partition, or of meta.
type GroupPlan struct {
	Meta      bool   `json:"meta,omitempty"`
	Partition uint32 `json:"partition"`
	// From is the folder whose copy is used, or empty if there is none. Applied, Committed and Last
	// are that copy's applied index, commit index and last log index.
	From      string `json:"from"`
	Applied   uint64 `json:"applied,string"`
	Committed uint64 `json:"committed,string"`
	Last      uint64 `json:"last,string"`
	Term      uint64 `json:"term,string"`
	// LastHeard is roughly when this copy last heard from its leader, or nil if that is unknown.
	LastHeard *time.Time `json:"last_heard"`
	// Voters lists the group's voters. Absent lists the voters whose replica is in none of the
	// folders.
	Voters []string `json:"voters"`
	Absent []string `json:"absent"`
	// Quarantined is the reason why the copy was quarantined, if it was. Such a copy is used only
	// if there is no other one and it is fully readable.
	Quarantined string `json:"quarantined,omitempty"`
	// Lost describes the data that may be lost.
	Lost string `json:"may_be_lost"`
}

// Survey returns the plan that Recover would execute for the same folders. It opens the databases
// as a starting node does, and completes an interrupted recovery, but changes nothing else.
func Survey(dirs []string, empty []uint, logger *slog.Logger) (*Plan, error) {
	return withSurvivors(dirs, logger, func(all survivingFolders) (*Plan, error) {
		p, _, err := all.plan(empty)
		return p, err
	})
}

// groupSource is the copy from which a raft group is recovered.
type groupSource struct {
	// live is the group to recover. copy is of that group, or of a partition from which it was split.
	live storage.RaftGroupID
	from *survivingFolder
	copy cluster.StoredReplica
	// empty is true if the partition restarts without data. copy then has only the highest index
	// and term found in any group.
	empty bool
}

// newPosition returns the index and term at which the group continues.
func (x groupSource) newPosition() storage.LogPosition {
	return storage.LogPosition{Index: x.copy.Last.Index + Jump, Term: x.copy.Term + 1}
}

// recoverySources has the source of meta, and then those of the layout's live partitions.
type recoverySources struct {
	layout partition.Layout
	groups []groupSource
}

// distinct omits the sources whose copy an earlier one has.
func (s recoverySources) distinct() (list []groupSource) {
	for _, x := range s.groups {
		if !slices.ContainsFunc(list, func(o groupSource) bool { return o.copy.Group == x.copy.Group }) {
			list = append(list, x)
		}
	}
	return list
}

// metaView returns meta's view after applying this copy's whole log.
func (x groupSource) metaView() (*meta.View, error) {
	store, err := meta.Open(x.from.state)
	if err == nil {
		err = x.copy.EachUnapplied(x.from.log, func(e storage.Entry) error {
			if replica.IsConfChange(&e) {
				return nil
			}
			return store.ApplyToView(e)
		})
	}
	if err != nil {
		return nil, err
	}
	return store.View(), nil
}

func (all survivingFolders) plan(empty []uint) (_ *Plan, s recoverySources, _ error) {
	first := all[0]
	s.layout.Initial = int(first.membership.Partitions)
	ofMeta, err := all.sourceOf(s.layout, meta.MetaGroup)
	if err != nil {
		return nil, s, err
	}
	view, err := ofMeta.metaView()
	if err != nil {
		return nil, s, fmt.Errorf("%s: %w", ofMeta.from.dir, err)
	}
	s.layout.Splits = int(view.Cluster.Splits)
	s.layout = all.newestLayout(s.layout)
	partitions, err := all.partitionSources(s.layout, empty)
	if err != nil {
		return nil, s, err
	}
	s.groups = append([]groupSource{ofMeta}, partitions...)
	all.positionEmptyPartitions(s.groups)
	p := &Plan{ClusterID: first.membership.Cluster.String(), Cluster: first.membership.Name, Node: first.membership.Node, Folder: first.dir}
	p.GivenUp = otherMembers(view, first.id.Node)
	for _, x := range s.groups {
		p.Groups = append(p.Groups, all.planGroup(s.layout, x, view))
	}
	return p, s, nil
}

// partitionSources returns the source of each live partition. empty has the numbers of those that restart without data.
func (all survivingFolders) partitionSources(l partition.Layout, empty []uint) (sources []groupSource, _ error) {
	isEmpty := map[partition.ID]bool{}
	for _, number := range empty {
		if number >= uint(l.Numbers()) {
			return nil, fmt.Errorf("%w: partition %d: there are %d", ErrNoPartition, number, l.Numbers())
		}
		isEmpty[l.At(int(number))] = true
	}
	for id := range l.Live() {
		x := groupSource{live: meta.RaftGroupOf(id), from: all[0], empty: true}
		if !isEmpty[id] {
			var err error
			if x, err = all.sourceOf(l, x.live); err != nil {
				return nil, err
			}
		}
		sources = append(sources, x)
	}
	return sources, nil
}

// positionEmptyPartitions sets the log position of each empty partition to the highest index and
// term of any group in any folder. Every earlier restore or recovery added Jump to all groups
// alike. So once Jump is added again, the index is above every index that the partition ever used.
func (all survivingFolders) positionEmptyPartitions(sources []groupSource) {
	var last storage.LogPosition
	for _, x := range sources {
		last.Index, last.Term = max(last.Index, x.copy.Last.Index), max(last.Term, x.copy.Term)
		for _, s := range all {
			_, to := s.log.Bounds(x.live)
			last.Index = max(last.Index, to)
			if hard, err := s.log.HardState(x.live); err == nil { // on an error, the hard state itself is damaged
				last.Term = max(last.Term, hard.Term)
			}
		}
	}
	for g := range sources {
		if sources[g].empty {
			sources[g].copy = cluster.StoredReplica{Group: sources[g].live, Last: last, Term: last.Term}
		}
	}
}

// otherMembers returns all members except self.
func otherMembers(v *meta.View, self identity.NodeID) []Member {
	out := []Member{}
	for _, n := range v.Members() {
		if n.ID != self {
			out = append(out, Member{n.Name, n.ID.String()})
		}
	}
	return out
}

// planGroup describes the recovery of one group.
func (all survivingFolders) planGroup(l partition.Layout, x groupSource, view *meta.View) GroupPlan {
	g := x.copy.Group
	o := GroupPlan{
		Meta: g == meta.MetaGroup, From: x.from.dir, Applied: x.copy.Applied, Committed: x.copy.Commit, Last: x.copy.Last.Index, Term: x.copy.Last.Term,
		Voters: []string{}, Absent: []string{},
	}
	if !o.Meta {
		o.Partition = uint32(l.Number(meta.PartitionOf(x.live)))
	}
	if x.copy.TimeMs > 0 {
		o.LastHeard = new(time.UnixMilli(x.copy.TimeMs).UTC())
	}
	o.Quarantined = x.copy.Quarantined
	if x.empty {
		o.From, o.Lost = "", "everything: it restarts empty"
		o.Applied, o.Committed, o.Last, o.Term = 0, 0, 0, 0
		return o
	}
	here := map[storage.ReplicaID]bool{}
	for _, s := range all {
		if c, err := s.copyOf(g); err == nil {
			here[c.Replica] = true
		}
	}
	for _, r := range member.AllVoters(&x.copy.Conf) {
		name := fmt.Sprintf("replica %d", r)
		if id, ok := view.NodeOf(g, r); ok {
			n, _ := view.Node(id)
			name = n.Name
		}
		o.Voters = append(o.Voters, name)
		if !here[r] {
			o.Absent = append(o.Absent, name)
		}
	}
	o.Lost = describeLoss(x.copy, here, o.Absent)
	if g != x.live {
		o.Lost = fmt.Sprintf("what was acknowledged after entry %d: the copy is from before a split", x.copy.Last.Index)
	}
	return o
}

// describeLoss describes the acknowledged data that the copy may lack: everything after its last
// entry, unless the folders hold a majority of the voters.
func describeLoss(c cluster.StoredReplica, here map[storage.ReplicaID]bool, absent []string) string {
	majority := func(list []storage.ReplicaID) bool {
		n := 0
		for _, r := range list {
			if here[r] {
				n++
			}
		}
		return n > len(list)/2 || len(list) == 0
	}
	if majority(c.Conf.Voters) && majority(c.Conf.Outgoing) {
		return "nothing: a majority of its voters is here"
	}
	return fmt.Sprintf("what was acknowledged after entry %d, by %s", c.Last.Index, strings.Join(absent, ", "))
}
