package delivery

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/internal/actorstest"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/wire"
)

// onReads calls f before each read of payloads, with their number.
func (d *deliveryHarness) onReads(f func(payloads int)) {
	for _, p := range d.taps {
		p.mu.Lock()
		p.onRead = f
		p.mu.Unlock()
	}
}

func wantContent(t *testing.T, x *Delivery, content []byte) {
	t.Helper()
	var p wire.Packet
	if err := p.Parse(x.Packet); err != nil || string(p.Repo) != x.Repo || !bytes.Equal(p.Content, content) {
		t.Errorf("packet %d of %s is of %q and has other content: %v", x.Seq, x.Repo, p.Repo, err)
	}
}

func TestNeighboursAreReadTogether(t *testing.T) {
	withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
		d.send("r", 20)
		d.send("r", 10)
		var reads []int
		d.onReads(func(n int) { reads = append(reads, n) })
		list := d.open(SessionConfig{}).take(30)
		for i := range list {
			wantContent(t, &list[i], fmt.Append(nil, i%20))
		}
		entries := map[uint64]bool{}
		_ = d.tap("r").View(func(m *repository.Machine) error {
			for _, x := range actorstest.Must(m.Packets([]byte("r"), 1, 30, nil)) {
				entries[x.Ref.Index] = true
			}
			return nil
		})
		actorstest.Equal(t, "reads, one for each entry", len(reads), len(entries))
	})
}

func TestSlowReadsRunInParallel(t *testing.T) {
	for wait, want := range map[time.Duration]int64{0: 1, time.Millisecond: 1 + maxReadersPerTake} {
		withDelivery(t, nil, func(t *testing.T, d *deliveryHarness) {
			for i := range 30 {
				d.send(fmt.Sprint("r", i), 1)
			}
			var running, most atomic.Int64
			d.onReads(func(int) {
				n := running.Add(1)
				for m := most.Load(); n > m && !most.CompareAndSwap(m, n); {
					m = most.Load()
				}
				<-time.After(wait)
				running.Add(-1)
			})
			list := d.open(SessionConfig{}).atOnce()
			for i := range list {
				wantContent(t, &list[i], []byte("0"))
			}
			actorstest.Equal(t, "packets, most reads at once, readers left", []int64{int64(len(list)), most.Load(), d.service.payloadReaders.Load()}, []int64{30, want, 0})
		})
	}
}

// spoilingPool overwrites and counts the buffers that it gets back.
type spoilingPool struct{ out int }

func (p *spoilingPool) Get(n int) *[]byte {
	p.out++
	return new(bytes.Repeat([]byte{0xdb}, n))
}

func (p *spoilingPool) Put(b *[]byte) {
	p.out--
	clear(*b)
}

func TestBufferIsRecycledAfterItsLastPacket(t *testing.T) {
	pool := &spoilingPool{}
	withDelivery(t, func(s *harnessSettings) { s.delivery.Buffers = pool }, func(t *testing.T, d *deliveryHarness) {
		content := bytes.Repeat([]byte("x"), 300<<10)
		for range 5 {
			d.publish(actorstest.Packet(wire.PacketFields{RepoID: "r", Content: content}))
		}
		list := d.open(SessionConfig{}).take(5)
		actorstest.Equal(t, "buffers", pool.out, 2)
		NewRecycler(list[:2]).Recycle()
		wantContent(t, &list[2], content)
		NewRecycler(list[2:4]).Recycle()
		actorstest.Equal(t, "buffers with a packet left", pool.out, 1)
		wantContent(t, &list[4], content)
		NewRecycler(list[4:]).Recycle()
		actorstest.Equal(t, "buffers at the end", pool.out, 0)
	})
}
