package client

import (
	"cmp"
	"strconv"
)

// Key identifies the packet among those of all namespaces and clusters, in the form "repository#first sequence@scope". It is the
// same for all attempts, redrives and groups. A packet from before release 0.7.0 keeps its key, which has no scope.
//
// For an exactly-once effect, store the key under a unique constraint in the transaction that has
// the effect. Do not store only the highest sequence: priorities and redrives deliver lower
// sequences after higher ones, and those packets would be skipped.
func (d *Delivery) Key() string {
	return packetKey(d.RepoID, cmp.Or(d.FirstSequence, d.RedriveOf, d.Sequence), d.KeyScope)
}

// Key returns the same key as [Delivery.Key] does for the packet's deliveries.
func (d DeadLetter) Key() string {
	return packetKey(d.RepoID, cmp.Or(d.FirstSequence, d.RedriveOf, d.Sequence), d.KeyScope)
}

func packetKey(repo string, first, scope uint64) string {
	key := repo + "#" + strconv.FormatUint(first, 10)
	if scope == 0 {
		return key
	}
	return key + "@" + strconv.FormatUint(scope, 10)
}
