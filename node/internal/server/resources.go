package server

import (
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/access/edge"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/space"
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

// resourcePlan divides a node's memory and file descriptors among its components. The lower bounds,
// plus Go's own needs, fit into 256 MiB. From 4 GiB on, the sizes are those that measured best.
type resourcePlan struct {
	memory int64
	files  int64 // file descriptors available for connections
}

// stateMemTables is the maximum number of the state's memtables. They are small, because a write
// buffer in front of them absorbs frequently rewritten keys, and because their content must be
// applied again after a crash.
const stateMemTables = 3

// processOverhead is the memory of the process that the garbage collector does not account for.
const processOverhead = 32 * mib

// localBeatsPerBeat sets the linger of partitions without followers, whose entries commit faster.
// That linger, the "local beat", is --linger divided by this number.
const localBeatsPerBeat = 5

// localBeatsPerSoleLeaderBeat sets the linger of a node that leads all partitions, as a multiple of the
// local beat. The result is shorter than --linger, because simultaneous proposals from one node
// cost the followers less than proposals from each of three nodes.
const localBeatsPerSoleLeaderBeat = 3

// farBeat is the minimum time between two raft entries if a partition's majority needs a distant node. It overrides a shorter --linger.
// Without it, a burst would reach the limit on unacknowledged entries, and later packets would wait for a whole round trip.
const farBeat = 3 * time.Millisecond

// heap returns the memory for Go's heap. With cgo the stores allocate outside of it, so their share
// is subtracted.
func (p resourcePlan) heap() int64 {
	left := p.memory - processOverhead
	if storesOutsideHeap {
		// Twice, as measured: fragmentation in C's arenas is about as large as the memory in use.
		left -= 2 * p.storeBytes()
	}
	return max(left, p.memory/2)
}

// gcHeadroom returns the minimum growth of the heap between two garbage collections. The live heap
// is small compared with the allocation rate. Without headroom a loaded node collects every second,
// and each collection adds tens of milliseconds to the latency of all requests.
func (p resourcePlan) gcHeadroom() int64 { return p.share(64, 0, 64*mib) }

// hugePageBytes returns how much of the heap may use huge pages. A node with little memory uses none,
// because the first byte used of a page commits 2 MiB.
func (p resourcePlan) hugePageBytes() int64 {
	if p.memory < 1024*mib {
		return 0
	}
	return p.share(4, 0, 1024*mib)
}

// prefaultBytes is how much memory is faulted in ahead of a growing heap, so that requests do not
// wait for page faults.
const prefaultBytes = 16 * mib

// storeBytes returns the memory of the state's memtables and cache.
func (p resourcePlan) storeBytes() int64 { return stateMemTables*p.stateMemTable() + p.stateCache() }

func (p resourcePlan) stateMemTable() int64 { return p.share(128, 4*mib, 16*mib) }
func (p resourcePlan) stateCache() int64    { return p.share(64, 4*mib, 128*mib) }

// share returns the memory divided by part, clamped to between low and high.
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

// configureLog keeps the log's files small enough for an erase to copy one within the disk's reserve.
func (p resourcePlan) configureLog(c *raftlog.LogConfig, l *config.Limits) {
	c.SegmentBytes = min(p.share(16, 16*mib, 64*mib), space.LogFileBytes(int64(l.DiskReserve)))
}

func (p resourcePlan) configureState(c *storage.StateConfig) {
	c.MemTableBytes, c.MemTables, c.CacheBytes = uint64(p.stateMemTable()), stateMemTables, p.stateCache()
	c.NextBoundary = repository.NextSpillBoundary
}

func (p resourcePlan) configureEngine(c *cluster.Config, groups int) {
	c.CacheBytes = min(max(p.memory/8/int64(groups), 512*kib), 4*mib)
	c.FollowerCacheBytes = min(c.CacheBytes, 2*mib)
	c.ExtraCacheBytes = max(p.memory/8-int64(groups)*c.CacheBytes, 0)
}

func (p resourcePlan) configureDelivery(c *delivery.Config) {
	// A worker that has stopped reading can have two such responses in flight.
	c.TakeBytes = p.replyBytes()
}

func (p resourcePlan) configureQueries(c *query.Config) {
	c.ReplyBytes, c.ResultCacheBytes = p.replyBytes(), int(p.share(64, 2*mib, 64*mib))
}

func (p resourcePlan) replyBytes() int { return int(p.share(512, 512*kib, maxResponseBytes)) }

// cachedRepositories is the maximum number of repositories, over all partitions, that are kept
// decoded in memory with their lanes. recordCacheBytes limits the cached records of the other
// repositories; a million take 130 MB.
const (
	cachedRepositories = 1 << 16
	recordCacheBytes   = 256 * mib
)

func (p resourcePlan) configureRelay(c *actors.Config, l *config.Limits) {
	c.Limits = wireLimits(l)
	c.MailboxPackets, c.MailboxBytes = l.MailboxPackets, int(l.MailboxBytes)
	c.IntakeBytes, c.MaxActors = p.intakeBytes(l), p.maxActors(l)
	c.Beat, c.SoleLeaderBeat, c.NoFollowerBeat = l.Linger, localBeatsPerSoleLeaderBeat*l.Linger/localBeatsPerBeat, l.Linger/localBeatsPerBeat
	c.FarBeat = farBeat
	c.Machine.FilterBytes = int(p.share(16, 8*mib, 1<<40)) / c.Partitions // two bytes an id
	// A decoded repository takes about half a KiB.
	c.Machine.CachedRepositories = max(int(min(p.memory/64/512, cachedRepositories))/c.Partitions, 512)
	c.Machine.RecordCacheBytes = int(p.share(24, 0, recordCacheBytes)) / c.Partitions
}

// idleConnectionBytes is the memory of an idle connection: goroutine stacks and HTTP/2 tables. It
// was measured with ten thousand connections.
const idleConnectionBytes = 24 * kib

// grpcConnections returns the limit on gRPC connections. Idle connections may use a twelfth of
// the memory. File descriptors limit connections too, because a store that cannot open a file stops
// the node.
func (p resourcePlan) grpcConnections() int { return p.connections(12, 256, 12) }
func (p resourcePlan) httpConnections() int { return p.connections(16, 256, 5) }
func (p resourcePlan) peerConnections() int { return p.connections(256, 64, 1) }

// spareStrangers returns how many unauthenticated HTTP connections may exceed the per-address limit. One address gets at most half of the port.
func (p resourcePlan) spareStrangers() int {
	return min(p.httpConnections()/2, 2048) - edge.MaxStrangersPerAddress
}

// connections returns how many idle connections fit into 1/part of the memory (at least lower),
// capped at the given eighteenths of the file descriptors.
func (p resourcePlan) connections(part, lower, eighteenths int64) int {
	return int(min(p.share(part*idleConnectionBytes, lower, 1<<20), p.files*eighteenths/18))
}

// storeFiles is the file descriptors reserved for the stores: a thousand tables, the segments, and
// a margin.
const storeFiles = 1536

// filesForConnections returns how many of the process's file descriptors connections may use.
func filesForConnections(all int) int64 { return max(int64(all)-storeFiles, int64(all)/2) }

// httpBodyBytes limits the HTTP request bodies that the intake budget does not count yet.
func (p resourcePlan) httpBodyBytes() int64 { return p.share(16, 16*mib, 1<<40) }

// streamWindowBytes is how much a client may send on a stream before the node starts to read it. A
// connection can have maxStreams such windows, because gRPC replenishes the connection's own window
// at once.
func (p resourcePlan) streamWindowBytes() int { return int(p.share(1024, 64*kib, windowBytes)) }

// concurrentReads is how many gRPC requests are read at a time. Each may have maxMessageBytes.
func (p resourcePlan) concurrentReads() int { return int(p.share(64*mib, 4, 1024)) }

// partialMessageBytes is the soft limit of the receiveBudget.
func (p resourcePlan) partialMessageBytes() int64 { return p.share(16, 16*mib, 1<<40) }

// unreadResponseBytes limits the responses that clients have requested but not read yet.
func (p resourcePlan) unreadResponseBytes() int64 { return p.share(8, 16*mib, 1<<40) }

// maxMessageBytes is the largest message that gRPC reads. It is far above the packet limits on
// purpose: gRPC refuses a larger message with a fixed RESOURCE_EXHAUSTED, whereas the node's own
// refusal names the field that is too large.
func (p resourcePlan) maxMessageBytes() int { return int(p.share(8, 24*mib, 64*mib)) }

func wireLimits(l *config.Limits) wire.Limits {
	w := wire.DefaultLimits()
	w.Content, w.RepoID, w.PacketID = int(l.ContentBytes), l.RepoIDBytes, l.PacketIDBytes
	w.MetadataPairs, w.MetadataBytes = l.MetadataPairs, int(l.MetadataBytes)
	w.FrameBytes, w.FramePackets = int(l.FrameBytes), l.FramePackets
	return w
}
