package client

import (
	"strconv"

	"github.com/waystation/waystation/internal/hashtable"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Each unordered packet is a repository of its own, but one send queue (lane) per packet would
// waste memory. So the unordered packets of one partition share a lane, which does not number them.
// The node recognizes a resend by the packet's id instead.

// The lane for a partition's unordered packets is named unorderedLanePrefix plus the partition's
// number. The prefix is invalid UTF-8, so it cannot collide with a repository's name.
const unorderedLanePrefix = "\xff"

func isUnorderedLane(name string) bool { return name != "" && name[0] == unorderedLanePrefix[0] }

func unorderedPartition(lane string) int {
	n, _ := strconv.Atoi(lane[len(unorderedLanePrefix):]) // cannot fail, because routeUnordered has formatted the number
	return n
}

// routeUnordered chooses the lane of an unordered packet, and returns the hash of the lane's name. Until a
// node has reported the partitions, all packets take one lane, and the node forwards them.
func (c *Client) routeUnordered(pkt *pendingPacket) uint64 {
	at := 0
	if m := c.leaderMap.Load(); m != nil {
		f, id := &pkt.fields, pkt.fields.PacketID
		if f.IDByContent {
			id = wire.ContentID(f.Encoding, f.Kind, f.Content, f.Metadata)
		}
		repo := wire.UnorderedRepo(f.RepoID, id)
		at = partition.ForHash(partition.HashString(m.seed, repo), len(m.leaders))
	}
	pkt.laneName = unorderedLanePrefix + strconv.Itoa(at)
	return hashtable.HashString(pkt.laneName)
}
