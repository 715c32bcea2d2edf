package client

import (
	"cmp"
	"strconv"
)

// Key identifies the packet within its cluster, as "repository#first sequence". It is the same in all attempts,
// redrives and groups. For an exactly-once effect, store it under a unique constraint in the transaction that has the
// effect. Storing only the highest number loses packets: priorities and redrives deliver lower numbers after higher ones.
//
// While the cluster has nodes of versions without FirstSequence, the key survives only the first redrive.
func (d *Delivery) Key() string {
	return packetKey(d.RepoID, cmp.Or(d.FirstSequence, d.RedriveOf, d.Sequence))
}

// Key is the Key of the packet's deliveries.
func (d DeadLetter) Key() string {
	return packetKey(d.RepoID, cmp.Or(d.FirstSequence, d.RedriveOf, d.Sequence))
}

func packetKey(repo string, first uint64) string { return repo + "#" + strconv.FormatUint(first, 10) }
