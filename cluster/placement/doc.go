// Package placement decides which node hosts which replica. Start reading at [Next] in next.go.
//
// Next is a pure function. Its inputs are meta's members, meta's placement map, and the health of the nodes as the
// caller sees it. It returns the next change to the map. The leader of meta calls Next periodically, and proposes each
// result as a meta.SetMap. That command takes effect only if the map's generation has not changed meanwhile.
//
// # Target placement
//
// A partition has as many replicas as the replication setting, or one per node if there are fewer nodes. The number of
// voters is 1, 3 or 5, whichever is the largest possible. The other replicas are learners. So two nodes have one voter
// and one learner. The voter stays on its node, so stopping the second node does not stop the first.
//
// Rendezvous hashing ranks the nodes for each partition. A new node takes its share of replicas from all other nodes,
// and no other replica moves. The replicas of a departing node are spread over all other nodes. Three rules override
// the ranking. First, zones with fewer replicas of the partition have priority. Among zones that have no such replica,
// the preferred zones have priority. Second, a node may have one replica more than an even share. A node at that limit
// is skipped while another node in its zone has room. In a preferred zone the limit is exactly the even share, because
// the replicas there become leaders. Third, if not all replicas vote, the current voters are chosen as voters first,
// and then the oldest nodes.
//
// Meta has a replica on every node. Up to five of these replicas are voters. Meta has only three voters if two
// conditions hold: the partitions have three voters, and three voters would survive the loss of a zone but five would
// not.
//
// The caller chooses whether one node leads all groups or the leaderships are spread (docs/adr/0031). The leaderships
// are always spread if there are more nodes than replicas per partition, because then a node votes in every group only
// by chance. In both cases, a group's leader must be a voter that is fit to lead, and must be in the best zone that has
// such a voter (meta.ZoneSettings, docs/adr/0054).
//
// # Safety rules
//
// The number of a partition's voters shrinks only on request: when nodes are drained or removed, or the replication is
// lowered. If the caller declares a node lost, the node is replaced, provided that another node can take its replicas.
// Otherwise the lost node stays in the map.
//
// If one of three nodes is drained or removed, the other two get one voter and one learner, like a new cluster of two.
// The departing node keeps a replica only if the remaining nodes are lost, or if no node remains. Result.Blocked
// reports these cases. Result.Why warns if a group will no longer survive the loss of a zone after a move.
//
// # Rate of change
//
// A group counts as moving once its desired replicas have changed. The move ends when the group's leader reports that
// the group matches the map. At most MaxMoves groups move at a time, and groups with replicas on lost or removed nodes
// go first. A moving group is changed again in two cases only. Either a node that the group relies on is lost or
// removed. Or the group's new target needs only existing replicas, so that the change reverts the move.
//
// A partition that a doubling will split does not move only for balance. Its split would have to wait for the move, and
// its halves might move again.
package placement
