package actors

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/prefetch"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// Frame holds the packets that a client sent in one message. The Relay owns it from Offer until it
// calls Release.
type Frame struct {
	// Namespace is that of all packets. Their names are plain.
	Namespace namespace.ID
	// Key is the id of the key that published the packets. Only the node's router reads it.
	Key uint64
	// Packets are parsed views of the frame's bytes. Offer validates them.
	Packets []wire.Packet
	// First is the index of Packets[0] in its stream.
	First uint64
	// Indexes lists the packets' indexes in their stream if these are not consecutive, because a
	// part of the frame was forwarded to another node. Otherwise it is nil.
	Indexes []uint64
	// Bytes is the size of the buffer that the packets alias.
	Bytes int
	// Release is called once, from any goroutine, when the packets' bytes are no longer needed. It
	// must not block, and may be nil.
	Release func()
}

// Index returns the index of packet i in its stream.
func (f *Frame) Index(i int) uint64 {
	if f.Indexes != nil {
		return f.Indexes[i]
	}
	return f.First + uint64(i)
}

// Sink receives the answers to the packets of one stream.
type Sink interface {
	// Results receives exactly one answer for each packet, in any order between repositories. It
	// may be called concurrently, and before Offer returns. It must not block, and must not keep rs
	// or the slices in it. Sinks are compared with ==, so implement Sink on a pointer.
	Results(rs []PublishResult)
}

// PublishResult is the answer to one packet: a receipt, or a refusal.
type PublishResult struct {
	// Index is the packet's index in its stream.
	Index uint64
	// Repo, a plain name, and ID are the packet's. They are valid only during Sink.Results.
	Repo, ID []byte
	// Seq is the packet's sequence. Duplicate and ContentDiffers are as in the public API's
	// Receipt.
	Seq            repository.Seq
	Duplicate      bool
	ContentDiffers bool
	// DeadGroup is set if the packet is a duplicate by id and the original is a dead letter of that
	// group. DeadSeq is the dead letter's sequence.
	DeadGroup string
	DeadSeq   repository.Seq
	// Withdrawn is set for a duplicate of a packet that was cancelled, erased, purged, skipped or discarded. The text
	// starts with the cause.
	Withdrawn string
	// Refusal is nil for a receipt.
	Refusal *refuse.Refusal
}

// inboundFrame is a Frame during intake. refs counts the users of the frame's bytes: Offer itself,
// each batch until its actor has handled it, and each packet until it is answered or copied into an
// entry.
type inboundFrame struct {
	relay     *Relay
	frame     *Frame
	sink      Sink
	arrived   time.Duration // on the relay's clock
	refs      atomic.Int32
	next      []int32 // next[i] is the next packet of the same repository, or endOfChain
	batches   []repoBatch
	hashTable []int32 // index+1 into batches; used while grouping
	results   []PublishResult
	name      []byte // see storedName
}

// repoBatch holds the packets of one repository in a frame. It is the message to the repository's
// actor.
type repoBatch struct {
	in    *inboundFrame
	repo  *activeRepo
	hash  uint64
	head  int32
	tail  int32
	count int
	bytes int
}

// endOfChain marks the end of a chain of packets.
const endOfChain = -1

func (r *Relay) newInboundFrame(f *Frame, sink Sink) *inboundFrame {
	in, _ := r.framePool.Get().(*inboundFrame)
	if in == nil {
		in = &inboundFrame{}
	}
	n := len(f.Packets)
	if cap(in.next) < n {
		in.next = make([]int32, n)
	}
	in.relay, in.frame, in.sink, in.arrived = r, f, sink, r.now()
	in.next = in.next[:n]
	in.refs.Store(1)
	return in
}

func (in *inboundFrame) packet(i int32) *wire.Packet { return &in.frame.Packets[i] }

// groupByRepo validates the packets against limits, and chains those of each repository in order.
// It adds the refusals of invalid packets to results.
func (in *inboundFrame) groupByRepo(limits *wire.Limits, seed uint64) {
	size := 16
	for size < 2*len(in.frame.Packets) {
		size *= 2
	}
	if cap(in.hashTable) < size {
		in.hashTable = make([]int32, size)
	}
	in.hashTable = in.hashTable[:size]
	clear(in.hashTable)
	seed = partition.Seed(seed, in.frame.Namespace)
	for i := range in.frame.Packets {
		p := &in.frame.Packets[i]
		err := p.Validate(limits)
		if err == nil {
			err = in.relay.checkTimer(p)
		}
		if err != nil {
			in.results = append(in.results, in.refusedResult(int32(i), invalidPacketRefusal(err)))
			continue
		}
		hash := hashRepo(seed, p.Repo)
		if p.DeliverAfterMs > 0 {
			to := in.relay.partitionOfHash(hash)
			if refusal := to.checkDelay(in.frame.Namespace, p.DeliverAfterMs); refusal != nil && !to.wouldExtend(in.storedName(p), p.Kind) {
				in.results = append(in.results, in.refusedResult(int32(i), refusal))
				continue
			}
		}
		if len(p.Kind) > 0 {
			in.relay.metrics.kinds.count(p.Kind)
		}
		in.appendToBatch(int32(i), p, hash)
	}
}

// appendToBatch appends packet i to its repository's batch.
func (in *inboundFrame) appendToBatch(i int32, p *wire.Packet, hash uint64) {
	in.next[i] = endOfChain
	mask := uint64(len(in.hashTable) - 1)
	at := hash & mask
	for ; in.hashTable[at] != 0; at = (at + 1) & mask {
		o := &in.batches[in.hashTable[at]-1]
		if o.hash == hash && string(in.packet(o.head).Repo) == string(p.Repo) {
			in.next[o.tail] = i
			o.tail = i
			o.count++
			o.bytes += chargedBytes(p)
			return
		}
	}
	in.batches = append(in.batches, repoBatch{in: in, hash: hash, head: i, tail: i, count: 1, bytes: chargedBytes(p)})
	in.hashTable[at] = int32(len(in.batches))
}

// findActors finds or starts the actor of each batch. A batch that gets no actor is refused and
// emptied.
func (in *inboundFrame) findActors() {
	r := in.relay
	for i := range in.batches {
		o := &in.batches[i]
		p := r.partitionOfHash(o.hash)
		x, refusal := p.registry.find(o.hash, in.storedName(in.packet(o.head)))
		if refusal != nil {
			in.refuseChain(o.head, refusal)
			o.count, o.bytes = 0, 0
			continue
		}
		o.repo = x
		prefetch.Object(x) // post needs it soon
	}
}

// post puts a batch into its actor's mailbox, or refuses it. After a successful TryPost the actor
// owns the batch.
func (in *inboundFrame) post(o *repoBatch) {
	r, x := in.relay, o.repo
	x.usedAt.Store(int64(in.arrived))
	in.refs.Add(int32(o.count) + 1)
	for {
		err := x.mailbox.TryPost(o, o.count, o.bytes)
		if err == nil {
			return
		}
		var refusal *refuse.Refusal
		if errors.Is(err, ErrMailboxClosed) {
			// The actor is stopping. Wait until it has stopped, because a repository must never
			// have two actors.
			<-x.done
			next, why := x.partition.registry.find(o.hash, x.name)
			if why == nil {
				r.intake.move(x, next, o.bytes)
				o.repo, x = next, next
				continue
			}
			refusal = why
		} else {
			refusal = refusedMailboxFull.ForRepository(x.name, r.drainRetryDelay(x))
		}
		in.refuseChain(o.head, refusal)
		r.intake.release(x, o.bytes)
		x.mailbox.skipPost()
		in.refs.Add(int32(-o.count - 1)) // cannot reach 0: Offer holds a reference
		return
	}
}

// refuseChain refuses the packets of a chain, starting at the packet with index at.
func (in *inboundFrame) refuseChain(at int32, refusal *refuse.Refusal) {
	for ; at != endOfChain; at = in.next[at] {
		in.results = append(in.results, in.refusedResult(at, refusal))
	}
}

func (in *inboundFrame) refusedResult(i int32, refusal *refuse.Refusal) PublishResult {
	p := in.packet(i)
	return PublishResult{Index: in.frame.Index(int(i)), Repo: p.Repo, ID: p.ID, Refusal: refusal}
}

// unref drops n references. The last one releases the frame.
func (in *inboundFrame) unref(n int) {
	if n == 0 || in.refs.Add(int32(-n)) > 0 {
		return
	}
	release := in.frame.Release
	clear(in.batches)
	clear(in.results)
	in.frame, in.sink = nil, nil
	in.batches, in.results = in.batches[:0], in.results[:0]
	in.relay.framePool.Put(in)
	if release != nil {
		release()
	}
}

// refuse refuses a batch that was removed from a mailbox without being handled.
func (o *repoBatch) refuse(refusal *refuse.Refusal) {
	in, x := o.in, o.repo
	rs := make([]PublishResult, 0, o.count)
	for at := o.head; at != endOfChain; at = in.next[at] {
		rs = append(rs, in.refusedResult(at, refusal))
	}
	in.relay.sendResults(in.sink, rs)
	in.relay.intake.release(x, o.bytes)
	in.unref(o.count + 1)
}
