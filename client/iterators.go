package client

import (
	"context"
	"iter"
)

// AllDeadLetters iterates over the dead letters that q selects, and fetches pages of q.Limit on
// demand. An error ends the iteration.
//
// The loop body may redrive or discard dead letters. A redriven packet that fails again may then
// appear a second time, unless q.Until is set.
func (c *Client) AllDeadLetters(ctx context.Context, q DeadLetterQuery) iter.Seq2[DeadLetter, error] {
	return func(yield func(DeadLetter, error) bool) {
		for rest := q; ; {
			page, cursor, err := c.DeadLetters(ctx, rest)
			if err != nil {
				yield(DeadLetter{}, err)
				return
			}
			for _, d := range page {
				if (q.Sequence == 0 || d.Sequence == q.Sequence) && !yield(d, nil) {
					return
				}
			}
			if rest.Cursor = cursor; cursor == "" {
				return
			}
		}
	}
}

// AllPackets iterates over the stored packets of repo, and fetches pages on demand. It starts at
// the sequence from (0 means the earliest) and ends with the packet that was the newest when the
// iteration began. An error ends the iteration.
func (c *Client) AllPackets(ctx context.Context, repo string, from uint64) iter.Seq2[StoredPacket, error] {
	return func(yield func(StoredPacket, error) bool) {
		page, head, err := c.ReadPackets(ctx, repo, from, 0)
		for len(page) > 0 {
			for _, p := range page {
				if p.Sequence > head || !yield(p, nil) || p.Sequence == head {
					return
				}
			}
			page, _, err = c.ReadPackets(ctx, repo, page[len(page)-1].Sequence+1, 0)
		}
		if err != nil {
			yield(StoredPacket{}, err)
		}
	}
}
