package server

import (
	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/messages/wire"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

// resourcePlan is how a node divides the memory that it may plan with. In 256 MiB all
// of them together, with what Go needs beside, fit; from 4 GiB on they are
// what measuring chose.
type resourcePlan struct {
	memory int64
	files  int64 // for connections
}

// stateMemTables is how many memtables the state has, at most. They are small: what is
// written again and again gathers in front of them, and what they hold must be applied
// again after a crash.
const stateMemTables = 3

// processOverhead is what a processOverhead takes that the garbage collector does not know of.
const processOverhead = 32 * mib

// localBeatsPerBeat are how many beats of partitions that this node alone has, whose entries take
// less time, fit into one of those with followers.
const localBeatsPerBeat = 5

// localBeatsPerSoleBeat of a node that leads everything are as long as that many of ownBeats: what
// all partitions propose at a moment costs the followers less than if it came from each of
// three nodes.
const localBeatsPerSoleBeat = 3

// heap is what is left for Go's own heap once the stores have their memory,
// which with cgo lies outside of it.
func (p resourcePlan) heap() int64 {
	left := p.memory - processOverhead
	if storesOutsideHeap {
		// Twice, as measured: C's arenas keep holes about as large as what is used.
		left -= 2 * p.storeBytes()
	}
	return max(left, p.memory/2)
}

// gcHeadroom is how much the heap grows at least between two rounds of the garbage
// collector. What is live is small beside what passes through: without it a round
// comes every second under load, and each one costs some tens of milliseconds of
// everybody's latency.
func (p resourcePlan) gcHeadroom() int64 { return p.share(64, 0, 64*mib) }

// largePages is how much of the heap may lie in large pages. Where memory is scarce
// there are none, as each takes 2 MiB for the first byte that is used of it.
func (p resourcePlan) largePages() int64 {
	if p.memory < 1024*mib {
		return 0
	}
	return p.share(4, 0, 1024*mib)
}

// prefaultBytes is how much memory a heap that grows has ahead of it, so that nobody waits for a page.
const prefaultBytes = 16 * mib

// storeBytes is what the state's memtables and cache take.
func (p resourcePlan) storeBytes() int64 { return stateMemTables*p.stateMemTable() + p.stateCache() }

func (p resourcePlan) stateMemTable() int64 { return p.share(128, 4*mib, 16*mib) }
func (p resourcePlan) stateCache() int64    { return p.share(64, 4*mib, 128*mib) }

// share is a part of the memory within bounds.
func (p resourcePlan) share(part, low, high int64) int64 { return min(max(p.memory/part, low), high) }

func (p resourcePlan) intakeBytes(l *config.Limits) int {
	if l.IntakeBytes > 0 {
		return int(l.IntakeBytes)
	}
	return int(p.share(8, 16*mib, 1<<40))
}

func (p resourcePlan) maxActors(l *config.Limits) int {
	return min(l.Actors, int(p.share(16, 0, 1<<40)/(2*kib))) // an actor takes 1 to 2 KiB
}

func (p resourcePlan) configureLog(c *storage.LogConfig) {
	c.SegmentBytes = p.share(16, 16*mib, 64*mib)
}

func (p resourcePlan) configureState(c *storage.StateConfig) {
	c.MemTableBytes, c.MemTables, c.CacheBytes = uint64(p.stateMemTable()), stateMemTables, p.stateCache()
}

func (p resourcePlan) configureEngine(c *cluster.Config, groups int) {
	c.CacheBytes = min(max(p.memory/8/int64(groups), 512*kib), 4*mib)
	c.FollowerCacheBytes = min(c.CacheBytes, 2*mib)
}

func (p resourcePlan) configureDelivery(c *delivery.Config) {
	// A worker that does not read has two of these on their way.
	c.TakeBytes = p.replyBytes()
}

func (p resourcePlan) configureQueries(c *query.Config) {
	c.ReplyBytes, c.ResultCacheBytes = p.replyBytes(), int(p.share(64, 2*mib, 64*mib))
}

func (p resourcePlan) replyBytes() int { return int(p.share(512, 512*kib, maxResponseBytes)) }

// cachedRepositories is how many repositories the partitions keep in memory together, at most, ready to be
// used, with what is known of their lanes. recordCacheBytes are for the records of others: a million take 130 MB.
const (
	cachedRepositories = 1 << 16
	recordCacheBytes   = 256 * mib
)

func (p resourcePlan) configureRelay(c *actors.Config, l *config.Limits) {
	c.Limits = wireLimits(l)
	c.MailboxPackets, c.MailboxBytes = l.MailboxPackets, int(l.MailboxBytes)
	c.IntakeBytes, c.MaxActors = p.intakeBytes(l), p.maxActors(l)
	c.Beat, c.SoleBeat, c.OwnBeat = l.Linger, localBeatsPerSoleBeat*l.Linger/localBeatsPerBeat, l.Linger/localBeatsPerBeat
	c.Machine.FilterBytes = int(p.share(16, 8*mib, 1<<40)) / c.Partitions // two bytes an id
	// A repository that is ready takes about half a KiB.
	c.Machine.CachedRepositories = max(int(min(p.memory/64/512, cachedRepositories))/c.Partitions, 512)
	c.Machine.ShelfBytes = int(p.share(24, 0, recordCacheBytes)) / c.Partitions
}

// What an open connection takes that says nothing, in the node: goroutines, their
// stacks, HTTP/2's tables. Measured with ten thousand of them.
const idleConnectionBytes = 24 * kib

// Connections: a sixteenth of the memory for those of clients that say nothing. Files
// are as scarce: a store that can open none ends the node.
func (p resourcePlan) grpcConnections() int { return p.connections(16, 256, 12) }
func (p resourcePlan) httpConnections() int { return p.connections(32, 256, 5) }
func (p resourcePlan) peerConnections() int { return p.connections(256, 64, 1) }

// connections are what part of the memory bears, and so many eighteenths of the files.
func (p resourcePlan) connections(part, lower, eighteenths int64) int {
	return int(min(p.share(part*idleConnectionBytes, lower, 1<<20), p.files*eighteenths/18))
}

// storeFiles is what the stores may have open: a thousand tables, segments, and some more.
const storeFiles = 1536

// filesForConnections is how many of the files that a process may open are left for connections.
func filesForConnections(all int) int64 { return max(int64(all)-storeFiles, int64(all)/2) }

// httpBodyBytes bounds what HTTP requests hold before the intake counts them.
func (p resourcePlan) httpBodyBytes() int64 { return p.share(16, 16*mib, 1<<40) }

// streamWindowBytes is how much a client may send of a call before the node has begun to read it. A connection may have
// maxStreams of them: gRPC gives its own streamWindowBytes back at once.
func (p resourcePlan) streamWindowBytes() int { return int(p.share(1024, 64*kib, windowBytes)) }

// concurrentReads is how many gRPC requests are read at a time, each of which may be as large as the largest message.
func (p resourcePlan) concurrentReads() int { return int(p.share(64*mib, 4, 1024)) }

// partialMessageBytes bounds what has come of gRPC messages that are not whole; beyond it they come a few at a time.
func (p resourcePlan) partialMessageBytes() int64 { return p.share(16, 16*mib, 1<<40) }

// unreadResponseBytes bounds what clients have asked to see and not read yet.
func (p resourcePlan) unreadResponseBytes() int64 { return p.share(8, 16*mib, 1<<40) }

// maxMessageBytes is the largest maxMessageBytes that gRPC reads at all. It is far above what is
// allowed, because gRPC itself answers what is beyond with RESOURCE_EXHAUSTED, and
// nothing can change that; what it reads is refused by its field's name.
func (p resourcePlan) maxMessageBytes() int { return int(p.share(8, 24*mib, 64*mib)) }

func wireLimits(l *config.Limits) wire.Limits {
	w := wire.DefaultLimits()
	w.Content, w.RepoID, w.PacketID = int(l.ContentBytes), l.RepoIDBytes, l.PacketIDBytes
	w.MetadataPairs, w.MetadataBytes = l.MetadataPairs, int(l.MetadataBytes)
	w.FrameBytes, w.FramePackets = int(l.FrameBytes), l.FramePackets
	return w
}
