package meta

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/waystation/waystation/storage"
)

// Refounding says how a cluster goes on from a copy of its records that may be
// behind: as a cluster of one node.
type Refounding struct {
	// Cluster is the id of the new cluster. Zero: it is the same cluster as before,
	// and all of its nodes but Node are removed for good.
	Cluster ClusterID
	// Node has the only replica of everything.
	Node Node
	// Applied is the index at which the records are.
	Applied uint64
	// NowMs is the time in milliseconds since the Unix epoch.
	NowMs int64
	// Groups are those that partitions know; what the records lack of them is added.
	Groups []Group
	// Why is noted among the operations, unless it is empty.
	Why string
}

// What the records may lack was given out all the same. So the numbers go on this
// far behind them: no cluster gives out as many between two refoundings.
const (
	replicaIDGap = 1 << 32
	groupIDGap   = 1 << 16
	epochGap     = 1 << 32
)

// Refounded is what Refound makes.
type Refounded struct {
	Cluster Cluster
	Records []Record
	// Replicas is the one of each group, by the group's number.
	Replicas []storage.ReplicaID
	// Removed are the nodes that were members until now.
	Removed []Node
}

// Refound makes the records of a cluster that goes on from old, in the order of
// their keys: with its groups, producers, partitions and hash seed.
func Refound(old []Record, how Refounding) (Refounded, error) {
	b := recordRewriter{options: how}
	for _, r := range old {
		if err := b.rewrite(r); err != nil {
			return Refounded{}, err
		}
	}
	c := &b.out.Cluster
	if c.ID.IsZero() {
		return Refounded{}, fmt.Errorf("%w: there is no cluster among the records", ErrInvalid)
	}
	if !how.Cluster.IsZero() {
		c.ID = how.Cluster
	}
	c.NextReplica += replicaIDGap
	c.NextGroup += groupIDGap
	c.Generation++
	c.FeatureLevel = max(c.FeatureLevel, FeatureNumbers)
	b.addMissingGroups()
	b.put(producerRecord(unknownProducers, b.unknownProducerEpoch+epochGap))
	b.addReplicas()
	n := how.Node
	n.State, n.ChangedMs = NodeActive, how.NowMs
	if n.JoinedMs == 0 {
		n.JoinedMs = how.NowMs
	}
	if err := n.validate(); err != nil {
		return Refounded{}, err
	}
	if how.Why != "" {
		b.put(operationRecord(Operation{Seq: b.lastOperation + 1, TimeMs: how.NowMs, Text: truncateUTF8(how.Why, maxOperationText)}))
	}
	b.put(nodeRecord(n))
	b.put(clusterRecord(*c))
	b.put(appliedRecord(how.Applied))
	slices.SortFunc(b.out.Records, func(a, b Record) int { return bytes.Compare(a.Key, b.Key) })
	return b.out, nil
}

type recordRewriter struct {
	options              Refounding
	out                  Refounded
	groupsSeen           []Group
	unknownProducerEpoch uint64 // of producers whose names are not known
	lastOperation        uint64 // the last one
}

func (b *recordRewriter) put(r Record) { b.out.Records = append(b.out.Records, r) }

// rewrite keeps what stays of an old record.
func (b *recordRewriter) rewrite(r Record) (err error) {
	if len(r.Key) < 3 {
		return errMalformed
	}
	switch r.Key[2] {
	case tableCluster:
		b.out.Cluster, err = parseCluster(r.Value)
	case tableGroup:
		var g Group
		g, err = parseGroup(r.Key, r.Value)
		b.groupsSeen = append(b.groupsSeen, g)
		b.put(r)
	case tableProducer:
		err = b.rewriteProducer(r)
	case tableNode:
		err = b.rewriteNode(r)
	case tableOperation:
		var o Operation
		if o, err = parseOperation(r.Key, r.Value); b.options.Cluster.IsZero() {
			b.lastOperation = max(b.lastOperation, o.Seq)
			b.put(r)
		}
	}
	return wrapCorrupt(r.Key, "record", err)
}

func (b *recordRewriter) rewriteProducer(r Record) error {
	name := string(r.Key[3:])
	epoch, err := parseProducer(r.Value)
	if name == unknownProducers {
		b.unknownProducerEpoch = epoch
		return err
	}
	b.put(producerRecord(name, epoch+epochGap))
	return err
}

// rewriteNode removes a rewriteNode of a cluster that stays the same one.
func (b *recordRewriter) rewriteNode(r Record) error {
	n, err := parseNode(r.Key, r.Value)
	if err != nil || n.ID == b.options.Node.ID || !b.options.Cluster.IsZero() {
		return err
	}
	if n.State != NodeRemoved {
		b.out.Removed = append(b.out.Removed, n)
		n.State, n.ChangedMs = NodeRemoved, b.options.NowMs
	}
	b.put(nodeRecord(n))
	return nil
}

// addMissingGroups adds those that partitions know and the records do not.
func (b *recordRewriter) addMissingGroups() {
	for _, g := range b.options.Groups {
		same := func(x Group) bool { return x.ID == g.ID || x.Name == g.Name }
		if !slices.ContainsFunc(b.groupsSeen, same) {
			b.groupsSeen = append(b.groupsSeen, g)
			b.put(groupRecord(g))
		}
	}
}

func (b *recordRewriter) addReplicas() {
	c := &b.out.Cluster
	for g := MetaGroup; g <= PartitionGroup(c.Partitions-1); g++ {
		r := c.NextReplica
		c.NextReplica++
		b.out.Replicas = append(b.out.Replicas, r)
		b.put(replicaRecord(Replica{ID: r, Group: g, Node: b.options.Node.ID, Role: Voter, Leader: true, State: ReplicaWanted}))
		b.put(placementRecord(Placement{Group: g, Version: c.Generation, Reported: c.Generation, Settled: true, Voters: []storage.ReplicaID{r}}))
	}
}
