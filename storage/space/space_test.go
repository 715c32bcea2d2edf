package space_test

import (
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/storage/space"
)

const (
	mib         = 1 << 20
	startCost   = 4 * mib  // what a start writes
	needToStart = 16 * mib // free space with which a start is sure to succeed
	entryCost   = 1 << 10  // a settlement or a deletion
	restBytes   = 16 << 10 // the last packets of a file, or the snapshot of an empty partition
)

// node is a model of the nodes of one partition. They store the same data, so they fill together.
type node struct {
	free, reserve, ballast int64
	backlog                int64
	running                bool
}

// write reports whether the table lets op write that many bytes. A write that it allows must fit.
func (n *node) write(op space.Op, bytes int64) bool {
	if !n.running || space.Room(op, n.free, n.reserve) < bytes {
		return false
	}
	n.free -= bytes
	return true
}

// commit is like write, for an operation that is an entry of the log.
func (n *node) commit(op space.Op, bytes int64) bool {
	return n.write(space.Commit, 0) && n.write(op, bytes)
}

func (n *node) release(bytes int64) {
	bytes = min(bytes, n.backlog)
	n.backlog, n.free = n.backlog-bytes, n.free+bytes
}

// step lets the node act by itself: it restarts if it may, and each operation that only takes space takes a random part of its room, or all.
func (n *node) step(rng *rand.Rand) {
	if !n.running && space.Room(space.Restart, n.free+n.ballast, n.reserve) >= 0 {
		if space.Room(space.KeepBallast, n.free, n.reserve) < 0 {
			n.free, n.ballast = n.free+n.ballast, 0
		}
		if n.running = n.free >= needToStart; n.running {
			n.free -= startCost
		}
	}
	if size := space.Floor(space.KeepBallast, n.reserve); n.ballast == 0 && n.write(space.MakeBallast, 0) {
		n.free, n.ballast = n.free-size, size
	}
	for _, op := range []space.Op{space.Publish, space.Copy, space.SpillBacklog, space.MakeDeadLetters, space.PublishAsWorker} {
		n.write(op, max(space.Room(op, n.free, n.reserve), 0)/(1+rng.Int64N(3)))
	}
}

// waysOut each make one attempt to free a part of the backlog.
var waysOut = map[string]func(n *node){
	"workers settle all but a few packets of a file": func(n *node) {
		if n.commit(space.Commit, entryCost) && n.write(space.SpillRest, restBytes) {
			n.release(space.LogFileBytes(n.reserve))
		}
	},
	"the group is deleted": func(n *node) {
		if n.commit(space.Commit, entryCost) {
			n.release(n.backlog)
		}
	},
	"the group is purged": func(n *node) {
		if n.commit(space.Purge, entryCost) {
			n.release(n.backlog)
		}
	},
	"the other nodes have emptied the partition": func(n *node) {
		if n.write(space.SmallSnapshot, restBytes) {
			n.release(n.backlog)
		}
	},
}

// The first state has any free space, because other programs write too. Afterwards only the node does. The operator's one remedy is
// to delete the ballast file. The node has had room for that file once, and so the test has no state without it.
func TestWorkingOffOrDeletingComesToAnEnd(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		first := node{reserve: (mib + rng.Int64N(mib)) << rng.IntN(14), running: rng.IntN(2) == 0}
		first.ballast, first.backlog = space.Floor(space.KeepBallast, first.reserve), 1+rng.Int64N(8*first.reserve)
		first.free = rng.Int64N(4*first.reserve) >> rng.IntN(8)
		for name, attempt := range waysOut {
			n := first
			for idle := 0; n.backlog > 0; {
				n.step(rng)
				before := n.backlog
				if attempt(&n); n.backlog < before {
					idle = 0
					continue
				}
				switch idle++; {
				case !n.running:
					t.Fatalf("from %+v, the node never starts: %+v", first, n)
				case first.running && first.free >= first.reserve:
					t.Fatalf("from %+v, the node's own writes leave no room when %s: %+v", first, name, n)
				case idle > 1 && name == "the group is purged" && !first.running:
					attempt = waysOut["the group is deleted"] // the start has used a part of the ballast's space
				}
				if idle > 2 {
					t.Fatalf("from %+v, nothing is freed when %s: %+v", first, name, n)
				}
				n.free, n.ballast = n.free+n.ballast, 0
			}
		}
	}
}
