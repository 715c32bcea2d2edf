package whole

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// largeSizes are content sizes around the limits of a log chunk, an entry and a frame. Few packets
// use them.
var largeSizes = []int{8 << 10, 8<<10 + 1, 33 << 10, 200 << 10, 512 << 10, 512<<10 + 1, 1 << 20}

// randomPacket returns a random packet with a unique key.
func (u *randomUser) randomPacket(rng *rand.Rand, repo string) *sentPacket {
	p := &sentPacket{key: fmt.Sprintf("%012x", rng.Uint64()>>16)}
	s := &p.send
	s.RepoID, s.Priority = repo, pick(rng, client.PriorityNormal, client.PriorityNormal, client.PriorityHigh, client.PriorityLow)
	if u.brisk && !chance(rng, 30) {
		s.Priority = client.PriorityNormal
	}
	s.Content = contentFor(p.key, rng.IntN(300))
	if chance(rng, 100) {
		s.Content = contentFor(p.key, pick(rng, largeSizes...))
	}
	if chance(rng, 3) {
		s.PacketID = pick(rng, p.key, p.key, p.key+strings.Repeat("i", 256-len(p.key)))
	}
	if chance(rng, 4) {
		s.Kind = pick(rng, "scan", strings.Repeat("k", 64))
		s.Metadata = map[string]string{"author": p.key}
	}
	if chance(rng, 3) {
		s.Metadata = map[string]string{"author": p.key, "Branch": pick(rng, "main", "main", "fix", p.key)}
	}
	if s.Cost = pick[uint32](rng, 0, 0, 2, 10); chance(rng, 50) {
		s.Cost = hugeCost
	}
	if chance(rng, 15) {
		s.Unordered, s.PacketID = true, p.key
	}
	if chance(rng, 12) {
		s.DeliverAfter = pick(rng, time.Millisecond, time.Second, 2*time.Second, time.Minute)
	}
	if chance(rng, 12) {
		s.TimeToLive = s.DeliverAfter + pick(rng, time.Millisecond, time.Second, time.Minute, time.Hour)
	}
	return p
}

// publishLoop publishes in order through a series of Go clients with random options.
func (u *randomUser) publishLoop(rng *rand.Rand) {
	for sender := 0; u.ctx.Err() == nil; sender++ {
		opts := []client.Option{client.WithWindow(pick(rng, 1, 2, 5, 4096)), client.WithMaxFrame(pick(rng, 1, 2, 256), 512<<10)}
		if chance(rng, 3) {
			opts = append(opts, client.WithCompression(pick(rng, 1, 16<<10)))
		}
		if chance(rng, 3) {
			opts = append(opts, client.WithProducer(fmt.Sprint("producer-", rng.Uint32())))
		}
		c, at, err := u.dial(opts...)
		if err != nil {
			u.checkError("dial", err)
			continue
		}
		name := fmt.Sprintf("%x", rng.Uint64())
		for range 1 + rng.IntN(100) {
			if !u.pause(rng, 4*time.Second) {
				break
			}
			if chance(rng, 20) {
				at.eachConn((*conn).reset)
			}
			switch rng.IntN(4) {
			case 0:
				u.publish(c, u.randomPacket(rng, pick(rng, u.repos...)), name)
			case 1:
				u.publishBatch(rng, c, name)
			default:
				u.publishAsync(rng, c, name)
			}
		}
		_ = u.withTimeout("flush", c.Flush)
		c.Close()
	}
}

func (u *randomUser) publish(c *client.Client, p *sentPacket, sender string) {
	u.ledger.recordSend(p, sender)
	_ = u.withTimeout("publish", func(ctx context.Context) error {
		r, err := c.Publish(ctx, &p.send)
		u.onPublished(p, r, err)
		return err
	})
}

func (u *randomUser) onPublished(p *sentPacket, r client.Receipt, err error) {
	if err == nil {
		u.ledger.recordReceipt(p, r)
	}
	u.checkError("publish "+p.key, err)
}

func (u *randomUser) publishBatch(rng *rand.Rand, c *client.Client, sender string) {
	repo := pick(rng, u.repos...)
	var packets []*sentPacket
	var list []*client.Packet
	for range 1 + rng.IntN(20) {
		p := u.randomPacket(rng, repo)
		u.ledger.recordSend(p, sender)
		packets, list = append(packets, p), append(list, &p.send)
	}
	_ = u.withTimeout("publish a batch", func(ctx context.Context) error {
		receipts, err := c.PublishBatch(ctx, list)
		for i, r := range receipts {
			u.ledger.recordReceipt(packets[i], r)
		}
		u.checkError("publish a batch", err)
		return err
	})
}

// publishAsync publishes several packets without waiting for their receipts.
func (u *randomUser) publishAsync(rng *rand.Rand, c *client.Client, sender string) {
	for range 1 + rng.IntN(10) {
		p := u.randomPacket(rng, pick(rng, u.repos...))
		u.ledger.recordSend(p, sender)
		err := u.withTimeout("hand a packet over", func(ctx context.Context) error {
			return c.PublishAsync(ctx, &p.send, func(r client.Receipt, err error) { u.onPublished(p, r, err) })
		})
		u.checkError("hand a packet over", err)
	}
	if chance(rng, 2) {
		_ = u.withTimeout("flush", c.Flush)
	}
}

// bulkSize is a packet size at which three packets fill a message to a worker.
const bulkSize = 200 << 10

// bulkPublishLoop repeatedly publishes n packets to one repository. The n packets have the same size and priority.
func (u *randomUser) bulkPublishLoop(rng *rand.Rand, n, size int) {
	c, _, err := u.dial()
	if err != nil {
		u.checkError("dial", err)
		return
	}
	defer c.Close()
	for u.pause(rng, 2*time.Minute) {
		repo := pick(rng, u.repos...)
		for range n {
			p := &sentPacket{key: fmt.Sprintf("%012x", rng.Uint64()>>16), bulk: true}
			p.send.RepoID, p.send.Content = repo, contentFor(p.key, size)
			u.ledger.recordSend(p, fmt.Sprint("bulk-", size))
			err := u.withTimeout("hand a packet over", func(ctx context.Context) error {
				return c.PublishAsync(ctx, &p.send, func(r client.Receipt, err error) { u.onPublished(p, r, err) })
			})
			u.checkError("hand a packet over", err)
		}
		_ = u.withTimeout("flush", c.Flush)
	}
}

// callLoop publishes packets and waits for their results.
func (u *randomUser) callLoop(rng *rand.Rand) {
	c, _, err := u.dial()
	if err != nil {
		u.checkError("dial", err)
		return
	}
	defer c.Close()
	for u.pause(rng, 20*time.Second) {
		p, g := u.randomPacket(rng, pick(rng, u.repos...)), pick(rng, u.groups...)
		p.send.PacketID = p.key
		u.ledger.recordSend(p, "")
		for range 1 + rng.IntN(3) { // a repeated call must get the same result
			u.call(rng, c, p, g)
		}
	}
}

func (u *randomUser) call(rng *rand.Rand, c *client.Client, p *sentPacket, g *groupLedger) {
	ctx, cancel := context.WithTimeout(u.ctx, time.Duration(rng.Int64N(int64(time.Minute))))
	defer cancel()
	r, err := c.Call(ctx, &p.send, g.name)
	switch {
	case err == nil:
		u.ledger.recordReceipt(p, client.Receipt{Sequence: r.Sequence})
		u.checkResult(g, p, r)
	case ctx.Err() != nil:
	default:
		u.checkCallError(g, p, err)
	}
}
