package actors

import (
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

// Frame is what a client sent at once. It belongs to the Relay from Offer until
// Release is called.
type Frame struct {
	// Packets are views of the frame's bytes, parsed; Offer validates them.
	Packets []wire.Packet
	// First is the index of Packets[0] in its stream.
	First uint64
	// Indexes are the packets' indexes in their stream where these are not First,
	// First+1, …: of a frame that another node takes a part of. Nil otherwise.
	Indexes []uint64
	// Bytes is the size of the buffer that the packets alias.
	Bytes int
	// Release is called once, from any goroutine, when no packet's bytes are needed
	// any more; nil is allowed. It must not block.
	Release func()
}

// Sink takes the answers to the packets of one stream.
type Sink interface {
	// Results is called with answers, in any order between repositories; each packet
	// gets exactly one. It may be called from several goroutines at once, and before
	// Offer returns. It must neither block, nor keep rs or the slices in it. Sinks
	// are compared: implement it with a pointer.
	Results(rs []PublishResult)
}

// PublishResult is the answer to one packet: a receipt, or a refusal.
type PublishResult struct {
	// Index is the packet's place in its stream.
	Index uint64
	// Repo and ID are the packet's own. They are valid during the call only.
	Repo, ID []byte
	// Seq is the packet's number; Duplicate and ContentDiffers are as in a Receipt.
	Seq            repository.Seq
	Duplicate      bool
	ContentDiffers bool
	// DeadGroup gave the packet up that an id names which is sent again, and has it under DeadSeq. Empty: none did.
	DeadGroup string
	DeadSeq   repository.Seq
	// Refusal is nil for a receipt.
	Refusal *refuse.Refusal
}

// inboundFrame is a frame on its way. refs counts who still needs the frame's bytes:
// each packet until it is answered or copied into an entry, each message to an
// actor until it was handled, and Offer itself.
type inboundFrame struct {
	relay     *Relay
	frame     *Frame
	sink      Sink
	arrived   time.Duration // on the relay's clock
	refs      atomic.Int32
	next      []int32 // next[i]: the packet behind i of the same repository, or -1
	batches   []repoBatch
	hashTable []int32 // hash table over offers, while grouping
	results   []PublishResult
}

// repoBatch is the packets of one repository in a frame: the message to its actor.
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

// unref gives n references up.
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

func (in *inboundFrame) packet(i int32) *wire.Packet { return &in.frame.Packets[i] }

// index is the place of packet i in its stream.
func (f *Frame) index(i int32) uint64 {
	if f.Indexes != nil {
		return f.Indexes[i]
	}
	return f.First + uint64(i)
}

func (in *inboundFrame) refusedResult(i int32, refusal *refuse.Refusal) PublishResult {
	p := in.packet(i)
	return PublishResult{Index: in.frame.index(i), Repo: p.Repo, ID: p.ID, Refusal: refusal}
}

// packetOverhead is charged for each packet beside its bytes: what is kept about
// it, so that many tiny packets are bounded as well.
const packetOverhead = 64

// chargedBytes is what a packet counts in every bound of bytes, and about what it takes
// in an entry.
func chargedBytes(p *wire.Packet) int { return len(p.Raw) + len(p.ID) + packetOverhead }

// groupByRepo validates the packets and chains those of each repository, in order.
// Refused ones are in results then.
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
	for i := range in.frame.Packets {
		p := &in.frame.Packets[i]
		if err := p.Validate(limits); err != nil {
			in.results = append(in.results, in.refusedResult(int32(i), invalidPacketRefusal(err)))
			continue
		}
		hash := hashRepo(seed, p.Repo)
		if p.DeliverAfterMs > 0 {
			if refusal := in.relay.partitions[partitionOfHash(hash, len(in.relay.partitions))].checkDelay(p.DeliverAfterMs); refusal != nil {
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

// appendToBatch appends packet i to its repository's offer.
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
