package meta

import (
	"fmt"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/storage"
)

// This file has the rules below feature.Oldest. They only replay the entries that an earlier release has stored.

// checkReplayed refuses a command that the cluster's level did not have.
func (v *View) checkReplayed(c Command) error {
	var level uint32
	switch c.(type) {
	case *CreateNamespace, *SetNamespace, *DropNamespace, *DropProducers, *SetSchedule:
		level = feature.Managed
	case *PutAccess, *NoteAccessUse, *AppendAudit:
		level = feature.Keys
	case *SetDoubling:
		level = feature.Splits
	case *LabelGroup:
		level = feature.Queues
	}
	if v.Cluster.FeatureLevel < level {
		return fmt.Errorf("%w: the command needs level %d, the cluster is at %d", ErrFeature, level, v.Cluster.FeatureLevel)
	}
	return nil
}

func (v *View) replaysSingleEpochs() bool { return v.Cluster.FeatureLevel < feature.ReservedEpochs }

func (v *View) replaysUncountedProducers() bool { return v.Cluster.FeatureLevel < feature.Keys }

// groupLimit returns how many groups a namespace may have.
func (v *View) groupLimit() int {
	if v.Cluster.FeatureLevel < feature.Queues {
		return MaxGroups
	}
	return MaxQueueGroups
}

// replaysNumbers reports whether the operations log has the numbers of raft groups, replicas and generations instead of names.
func (v *View) replaysNumbers() bool { return v.Cluster.FeatureLevel < feature.NamedPlaces }

func (c *stateChange) logNumberedMap(changed int, why string) {
	c.logOperation("map %d, groups changed: %d: %s", c.next.Cluster.Generation, changed, why)
}

func (c *stateChange) logNumberedPlaced(r *ReportRaftGroup) {
	c.logOperation("group %d is as the map of generation %d wants it: voters %v, learners %v", r.Group, r.Version, r.Voters, r.Learners)
}

func (c *stateChange) logNumberedReplaced(r Replica, node string, successor storage.ReplicaID, why string) {
	c.logOperation("replica %d of group %d on node %s is replaced by %d: %s", r.ID, r.Group, node, successor, why)
}

func (c *stateChange) logNumberedReverted(r Replica, voters []storage.ReplicaID) {
	c.logOperation("replica %d of group %d is damaged before it votes: voters %v are wanted again", r.ID, r.Group, voters)
}
