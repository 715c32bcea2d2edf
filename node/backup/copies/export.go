package copies

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/storage"
)

// exportChunkBytes is the size of the write buffer of an export.
const exportChunkBytes = 256 << 10

// readerPatience is how long an export waits for its reader to accept one chunk. An export keeps files on the disk, and
// other backups and `verify` wait for it, so a reader that hangs must not keep it open.
const readerPatience = 5 * time.Minute

var errReaderHangs = fmt.Errorf("the backup has read nothing for %v; check where it writes to, and start it again", readerPatience)

// withPatience makes send fail after readerPatience. The call that hangs ends with its stream, which the caller must then close.
func withPatience(send func(*waystationv1.ExportGroupResponse) error) func(*waystationv1.ExportGroupResponse) error {
	return func(r *waystationv1.ExportGroupResponse) error {
		sent := make(chan error, 1)
		go func() { sent <- send(r) }()
		select {
		case err := <-sent:
			return err
		case <-time.After(readerPatience):
			return errReaderHangs
		}
	}
}

// Export streams a raft group's state, with all payloads that it refers to, from the group's
// leader. It sends the header first, and then the encoded records in chunks. send may block to
// apply backpressure, for up to five minutes. A chunk is valid only during the call of send.
//
// For a partition that has been split, Export streams its lowest heir. The header names that group.
// For backup.AllPartitions, it streams all partitions at one cut, each after its header.
func (c *Copies) Export(ctx context.Context, g storage.RaftGroupID, send func(*waystationv1.ExportGroupResponse) error) error {
	if g == backup.AllPartitions {
		return c.exportCut(ctx, withPatience(send))
	}
	if !c.awaitGroup(ctx, g) {
		return fmt.Errorf("export group %d: %w", g, errNoGroup)
	}
	find := func() (identity.NodeID, error) {
		for {
			n, _, err := c.findLeader(ctx, g)
			if !errors.Is(err, errSplit) {
				return n, err
			}
			g = meta.RaftGroupOf(c.layout().Heirs(meta.PartitionOf(g))[0])
		}
	}
	leader, err := find()
	if err != nil {
		return fmt.Errorf("export group %d: %w", g, err)
	}
	send = withPatience(send)
	sent, broken := false, error(nil)
	err = retryOnLeader(ctx, leader, func(n identity.NodeID) error {
		err := c.exportFrom(ctx, g, n, func(r *waystationv1.ExportGroupResponse) error {
			sent = true
			return send(r)
		})
		if sent || isDiskFull(err) { // do not retry: another node cannot resume the stream, and each attempt takes more disk space
			broken = err
			return nil
		}
		return err
	}, find)
	switch { // the code Unavailable makes a backup ask again
	case broken != nil && c.isRetired(g):
		return status.Errorf(codes.Unavailable, "export group %d: %v: %v", g, errSplit, broken)
	case errors.Is(err, errSplit):
		return status.Error(codes.Unavailable, err.Error())
	}
	return errors.Join(broken, err)
}

// awaitGroup reports whether a group exists or has existed. It waits briefly, because the caller may have learned of a split from another node.
func (c *Copies) awaitGroup(ctx context.Context, g storage.RaftGroupID) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	exists := func(v *meta.View) bool { return g < meta.RaftGroupOf(v.Cluster.Layout().End()) }
	c.cfg.Meta.Await(ctx, exists)
	return exists(c.cfg.Meta.View())
}

// isDiskFull reports whether err means that the leader, local or remote, lacks the disk space for
// an export.
func isDiskFull(err error) bool {
	return errors.Is(err, storage.ErrNoRoom) || status.Code(err) == codes.ResourceExhausted
}

func (c *Copies) exportFrom(ctx context.Context, g storage.RaftGroupID, n identity.NodeID, send func(*waystationv1.ExportGroupResponse) error) error {
	if n == c.cfg.Self {
		return c.exportLocal(ctx, g, send)
	}
	peer, err := c.peerClient(n)
	if err != nil {
		return fmt.Errorf("export group %d: %w", g, err)
	}
	stream, err := peer.Export(ctx, &peerv1.ExportRequest{Group: uint32(g)})
	if err != nil {
		return err
	}
	for {
		r, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := send(&waystationv1.ExportGroupResponse{Head: r.GetHead(), Data: r.GetData()}); err != nil {
			return err
		}
	}
}

func (c *Copies) exportLocal(ctx context.Context, g storage.RaftGroupID, send func(*waystationv1.ExportGroupResponse) error) error {
	if !c.cfg.Engine.Status(g).Leads {
		return fmt.Errorf("export group %d: this node does not lead it", g)
	}
	end, err := c.acquireRead(ctx)
	if err != nil {
		return err
	}
	defer end()
	p, err := c.pin(ctx, g)
	if err != nil {
		return err
	}
	defer p.view.Close()
	return c.stream(ctx, p, send)
}

// pinned is a view of a group that is ready to be exported.
type pinned struct {
	head *waystationv1.GroupHead
	view *cluster.StateView
}

// pin opens a view that contains everything that was acknowledged before this call. The caller must close it.
func (c *Copies) pin(ctx context.Context, g storage.RaftGroupID) (pinned, error) {
	if err := c.awaitReadIndex(ctx, g); err != nil {
		return pinned{}, fmt.Errorf("export group %d: %w", g, err)
	}
	snapshot, err := c.cfg.Engine.SpilledView(ctx, g)
	if err != nil {
		return pinned{}, err
	}
	view := c.cfg.Meta.View()
	head := &waystationv1.GroupHead{
		ClusterId: slices.Clone(view.Cluster.ID[:]), ClusterName: view.Cluster.Name, Partitions: uint32(view.Cluster.Partitions),
		HashSeed: view.Cluster.HashSeed, Group: uint32(g), Index: snapshot.At.Index, Term: snapshot.At.Term, Conf: snapshot.Conf.Marshal(),
	}
	level := uint64(view.Cluster.FeatureLevel)
	if p := c.partition(g); p != nil {
		if _, sealed := p.Sealed(); sealed { // its children may have acknowledged packets already
			snapshot.Close()
			return pinned{}, fmt.Errorf("export group %d: %w", g, errSplit)
		}
		head.LogTimeMs, head.UsesSends = repository.Read(p, (*repository.View).LogTime), repository.Read(p, (*repository.View).UsesSends)
		level = repository.Read(p, func(m *repository.View) uint64 { return m.Config().FeatureLevel })
	}
	head.Format = storage.ExportFormatOf(uint32(level)) // so that older versions refuse records that they would misread
	return pinned{head, snapshot}, nil
}

// stream sends the header of a view, and then its records.
func (c *Copies) stream(ctx context.Context, p pinned, send func(*waystationv1.ExportGroupResponse) error) error {
	if err := send(&waystationv1.ExportGroupResponse{Head: p.head}); err != nil {
		return err
	}
	out := bufio.NewWriterSize(chunkWriter{send, newRateLimiter(ctx, c.cfg.BytesPerSecond)}, exportChunkBytes)
	if _, err := storage.ExportRange(out, p.view.Records(), p.view.Lower, p.view.Upper); err != nil {
		if errors.Is(err, storage.ErrCorrupt) {
			return errors.New(c.failureResponse(storage.RaftGroupID(p.head.GetGroup()), err).GetError())
		}
		return err
	}
	return out.Flush()
}

// awaitReadIndex blocks until this node has applied all acknowledged entries.
func (c *Copies) awaitReadIndex(ctx context.Context, g storage.RaftGroupID) error {
	return cadence.Await(ctx, func(done func(error)) {
		c.cfg.Engine.ReadIndex(g, func(_ uint64, err error) { done(err) })
	})
}

// chunkWriter sends each write as one rate-limited message.
type chunkWriter struct {
	send    func(*waystationv1.ExportGroupResponse) error
	limiter *rateLimiter
}

func (w chunkWriter) Write(b []byte) (int, error) {
	if err := w.limiter.wait(len(b)); err != nil {
		return 0, err
	}
	if err := w.send(&waystationv1.ExportGroupResponse{Data: b}); err != nil {
		return 0, err
	}
	return len(b), nil
}
