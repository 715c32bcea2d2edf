package drive

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/verify"
)

// Reader is what a read-back needs of a client.
type Reader interface {
	ReadPackets(ctx context.Context, repo string, from uint64, limit int) ([]client.StoredPacket, uint64, error)
}

// readBack looks every repository through, from the first packet to the last,
// and has the verifier know what is there.
type readBack struct {
	reader   Reader
	verifier *verify.Verifier
	names    *runNames
	// reposRead counts repositories, packetsFound packets.
	reposRead, packetsFound atomic.Int64
}

const readPageSize = 500

// concurrentReaders is how many repositories are read at once. Each read waits for a round of the voters, which
// many share: with few concurrentReaders a million repositories took longer than anyone waits.
const concurrentReaders = 64

// run errs when a repository could not be read to its end: what was not read
// is not known to be lost.
func (b *readBack) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range concurrentReaders {
		wg.Go(func() {
			for ctx.Err() == nil {
				r := int(next.Add(1)) - 1
				if r >= len(b.names.repos) {
					return
				}
				if err := b.readRepo(ctx, r); err != nil {
					cancel(fmt.Errorf("read back %s: %w", b.names.repos[r], err))
				}
				b.reposRead.Add(1)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func (b *readBack) readRepo(ctx context.Context, r int) error {
	limit := readPageSize
	for from := uint64(1); ; {
		packets, head, err := b.reader.ReadPackets(ctx, b.names.repos[r], from, limit)
		switch code := client.ErrorCode(err); {
		case code == client.CodeNotFound:
			return nil
		case code == client.CodeResourceExhausted && limit > 1:
			// More than one answer may hold.
			limit /= 2
			continue
		case err != nil:
			return err
		}
		for i := range packets {
			b.recordPacket(r, &packets[i])
		}
		if len(packets) == 0 || packets[len(packets)-1].Sequence >= head {
			return nil
		}
		if last := packets[len(packets)-1].Sequence; last >= from {
			from = last + 1
		} else {
			return fmt.Errorf("asked from number %d, got up to %d", from, last)
		}
	}
}

func (b *readBack) recordPacket(r int, p *client.StoredPacket) {
	b.packetsFound.Add(1)
	what, repo, index := b.names.identify(p.RepoID, p.Content, p.Metadata)
	if what != ownPacket || repo != r {
		b.verifier.Corrupt(r)
		return
	}
	b.verifier.Found(r, index, p.Sequence)
}
