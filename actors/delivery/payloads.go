package delivery

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// The payloads of one Take are read in spans. A span is one read, for packets that follow each other
// in an entry. The caller of Take reads one span after the other. When a read turns out to wait for
// the disk, more goroutines join in, because a disk serves several reads at once. Take waits for
// them, so memory stays within Config.TakeBytes for each connection.
//
// A stream's packets are not read at all if their entries are cached: they are slices of those entries.
const (
	// A slice keeps its whole entry in memory until the worker has read it. So the entries that one Take shares may have at
	// most maxSharedPerByte times the size of its packets, and at most maxSharedTakes times Config.TakeBytes.
	maxSharedPerByte, maxSharedTakes = 16, 2
	// maxSpanGap is the largest number of foreign bytes between two payloads of a span.
	maxSpanGap = 256
	// maxSpanBytes bounds a span of several packets, and a buffer of several spans.
	maxSpanBytes = 1 << 20
	// slowRead and slowReadPerKiB give the time from which a read counts as having waited for the
	// disk. It is several times that of a read from memory.
	slowRead       = 80 * time.Microsecond
	slowReadPerKiB = 2 * time.Microsecond
	// maxReadersPerTake and maxReaders bound the additional goroutines of one Take and of the node.
	maxReadersPerTake = 7
	maxReaders        = 32
)

// span is the handouts [from:to] of a payloadReader, and the memory for their payloads.
type span struct {
	from, to int
	size     int
	dst      []byte // empty, with a capacity of size
}

// payloadReader holds the packets of one Take while their payloads are read. It is pooled.
type payloadReader struct {
	list   []handout
	refs   []repository.Ref // of list
	spans  []span
	next   atomic.Int64       // the first span that no goroutine has begun
	shared map[*byte]struct{} // the first byte of each entry of which a payload is a slice
}

// read loads the stored payload of each packet to deliver, or records the read error with that packet. Without a pool, each
// payload is a copy.
func (r *payloadReader) read(d *Service, pool BufferPool) {
	r.findSpans()
	if pool != nil {
		r.spans = slices.Delete(r.spans, 0, r.shareCached(d.cfg.TakeBytes))
	}
	r.allocate(pool)
	r.next.Store(0)
	for i := range r.spans {
		began := time.Now()
		r.readNext()
		slow := time.Since(began) > slowRead+slowReadPerKiB*time.Duration(r.spans[i].size>>10)
		if left := len(r.spans) - i - 1; slow && left > 1 {
			r.readInParallel(d, min(left-1, maxReadersPerTake))
			return
		}
	}
}

func (r *payloadReader) findSpans() {
	for i := range r.list {
		ref := r.list[i].item.Ref
		r.refs = append(r.refs, ref)
		if i > 0 && r.list[i-1].l == r.list[i].l && follows(r.refs[i-1], ref) {
			s := &r.spans[len(r.spans)-1]
			if size := int(ref.Offset-r.refs[s.from].Offset) + int(ref.Length); size <= maxSpanBytes {
				s.to, s.size = i+1, size
				continue
			}
		}
		r.spans = append(r.spans, span{from: i, to: i + 1, size: int(ref.Length)})
	}
}

// follows reports whether the payload of b lies shortly after that of a, in the same run.
func follows(a, b repository.Ref) bool {
	gap := int64(b.Offset) - int64(a.Offset) - int64(a.Length)
	return a.Index == b.Index && a.Base == b.Base && gap >= 0 && gap <= maxSpanGap
}

// shareCached takes the payloads of the first spans from their cached entries, and returns the number of these spans.
func (r *payloadReader) shareCached(takeBytes int) int {
	room := 0
	for _, s := range r.spans {
		room = min(room+maxSharedPerByte*s.size, maxSharedTakes*takeBytes)
	}
	for n, s := range r.spans {
		entry, ok := r.list[s.from].l.leader.partition.CachedSpan(r.refs[s.from:s.to])
		if !ok {
			return n
		}
		if _, known := r.shared[&entry[0]]; !known {
			if room -= len(entry); room < 0 {
				return n
			}
			r.shared[&entry[0]] = struct{}{}
		}
		for i := s.from; i < s.to; i++ {
			r.list[i].payload = entry[r.refs[i].Offset:][:r.refs[i].Length]
		}
	}
	return len(r.spans)
}

// allocate gives each span its memory. Consecutive spans share a buffer.
func (r *payloadReader) allocate(pool BufferPool) {
	for rest := r.spans; len(rest) > 0; {
		n, size := 1, rest[0].size
		for ; n < len(rest) && size+rest[n].size <= maxSpanBytes; n++ {
			size += rest[n].size
		}
		packets := r.list[rest[0].from:rest[n-1].to]
		free, buffer := newPacketBuffer(pool, size, len(packets))
		for i := range packets {
			packets[i].buffer = buffer
		}
		for i := range rest[:n] {
			rest[i].dst, free = free[:0:rest[i].size], free[rest[i].size:]
		}
		rest = rest[n:]
	}
}

// readInParallel reads the remaining spans with up to n more goroutines.
func (r *payloadReader) readInParallel(d *Service, n int) {
	var readers sync.WaitGroup
	for range n {
		if d.payloadReaders.Add(1) > maxReaders {
			d.payloadReaders.Add(-1)
			break
		}
		readers.Go(func() {
			defer d.payloadReaders.Add(-1)
			r.readRest()
		})
	}
	r.readRest()
	readers.Wait()
}

func (r *payloadReader) readRest() {
	for more := true; more; {
		more = r.readNext()
	}
}

// readNext reads the next span, and returns false if none is left. If the span cannot be read as a
// whole, it reads each packet alone, so that an error is charged to the right one.
func (r *payloadReader) readNext() bool {
	at := int(r.next.Add(1)) - 1
	if at >= len(r.spans) {
		return false
	}
	s := &r.spans[at]
	list, refs, p := r.list[s.from:s.to], r.refs[s.from:s.to], r.list[s.from].l.leader.partition
	data, whole := s.dst, false
	if len(refs) > 1 {
		if all, ok := p.PayloadSpan(refs, s.dst); ok {
			data, whole = all, true
		}
	}
	for i, ref := range refs {
		x, from := &list[i], ref.Offset-refs[0].Offset
		if whole {
			x.payload = data[from : from+ref.Length]
		} else if x.payload, x.err = p.StoredPayload(ref, data[from:from:from+ref.Length]); x.err != nil {
			break // the lease ends at this packet
		}
	}
	return true
}

// unpack decompresses each packed payload. It is called if the receiver does not accept packed packets. pool may be nil.
func (r *payloadReader) unpack(pool BufferPool) {
	for i := range r.list {
		x := &r.list[i]
		if x.err != nil || !wire.IsPacked(x.payload) {
			continue
		}
		stored := x.buffer
		var dst []byte
		dst, x.buffer = newPacketBuffer(pool, int(x.item.Ref.Size()), 1)
		x.payload, x.err = applied.Unpack(x.item.Ref, dst[:0], x.payload)
		if stored != nil {
			stored.release(1)
		}
	}
}

func (r *payloadReader) reset() {
	clear(r.list)
	clear(r.spans)
	clear(r.shared)
	r.list, r.refs, r.spans = r.list[:0], r.refs[:0], r.spans[:0]
}

// readFields reads a packet without unpacking it, so the result may lack the content.
func (pl *partitionLeader) readFields(ref repository.Ref) ([]byte, error) {
	payload, err := pl.partition.StoredPayload(ref, nil)
	return wire.OtherFields(payload), err
}
