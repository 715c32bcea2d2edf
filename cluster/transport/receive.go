package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/storage"
)

const (
	// maxMessages limits the messages in one frame.
	maxMessages = 8192
	// scratchBytes is the largest message that is read into a reused buffer. A larger message gets
	// its own allocation, which its payloads point into.
	scratchBytes = 1 << 10
	// readBytes is the size of the read buffer. Larger reads mostly bypass it.
	readBytes = 64 << 10
)

func readerOf(conn net.Conn) *bufio.Reader { return bufio.NewReaderSize(conn, readBytes) }

// groupMessages holds consecutive messages of one group from one frame.
type groupMessages struct {
	group    storage.RaftGroupID
	messages []*pb.Message
}

// frameReader reads frames of messages.
type frameReader struct {
	r       *bufio.Reader
	limit   int // largest acceptable message, in bytes
	scratch [scratchBytes]byte
	head    [headerSize]byte
	batches []groupMessages
	rest    time.Duration // the extra time that the next frame may take
}

// serveRaft receives messages until the connection breaks.
func (t *Transport) serveRaft(conn net.Conn, h Hello) {
	fr := &frameReader{r: readerOf(conn), limit: t.cfg.MessageBytes}
	var err error
	for err == nil {
		err = t.serveFrame(conn, fr, h.Node)
	}
	if t.ctx.Err() != nil {
		return
	}
	if errors.Is(err, errFrame) {
		t.metrics.damaged.Inc()
		t.logThrottle.loggerFor("damaged "+h.Node.String()).Warn("connection of a peer closed", "node", h.Node, "from", h.Remote, "err", err)
		return
	}
	t.cfg.Logger.Debug("connection of a peer ended", "node", h.Node, "from", h.Remote, "err", err)
}

func (t *Transport) serveFrame(conn net.Conn, fr *frameReader, from identity.NodeID) error {
	if err := conn.SetDeadline(time.Now().Add(t.allow(from, t.cfg.Timeout) + fr.rest)); err != nil {
		return err
	}
	h, crc, err := fr.readHeader(t.bodyLimit())
	if err != nil {
		return err
	}
	t.markHeard(from)
	fr.rest = 0
	switch h.kind {
	case frameMessages:
		if h.size > fr.r.Buffered() { // the rest of the body is still in transit
			if err := conn.SetDeadline(time.Now().Add(t.cfg.WriteTimeout)); err != nil {
				return err
			}
		}
		batches, err := fr.readMessages(h, crc)
		if err != nil {
			return err
		}
		t.metrics.framesReceived.Inc()
		t.metrics.bytesReceived.Add(float64(headerSize + h.size))
		t.deliver(from, batches)
	case frameRestPing:
		fr.rest = maxRest
		fallthrough
	case framePing:
		return t.answerPing(conn, from, fr, h, crc)
	case frameKeepalive:
		_, _, err = readBody(fr.r, h, crc, fr.scratch[:])
		return err
	default:
		return fmt.Errorf("%w: kind %d on a raft connection", errFrame, h.kind)
	}
	return nil
}

// bodyLimit returns the largest body of a message frame that a peer can send.
func (t *Transport) bodyLimit() int { return t.cfg.FrameBytes + t.cfg.MessageBytes + 4 + 8*maxMessages }

func (t *Transport) answerPing(conn net.Conn, from identity.NodeID, fr *frameReader, h frameHeader, crc uint32) error {
	if h.size != pingBodySize {
		return fmt.Errorf("%w: ping of %d bytes", errFrame, h.size)
	}
	_, body, err := readBody(fr.r, h, crc, fr.scratch[:])
	if err != nil {
		return err
	}
	ping, err := parsePing(body)
	if err != nil {
		return err
	}
	if p := (*t.peers.Load())[from]; p != nil {
		p.recordPing(ping, t.now())
	}
	_, err = conn.Write(appendPing(fr.scratch[:0], framePong, t.ownPing(ping.mono)))
	return err
}

// deliver passes messages to Config.Receive. It drops those whose sending replica is on a different
// node.
func (t *Transport) deliver(from identity.NodeID, batches []groupMessages) {
	if t.cfg.BeginBatch != nil {
		defer t.cfg.BeginBatch()()
	}
	for _, b := range batches {
		kept := b.messages[:0]
		for _, m := range b.messages {
			if t.checkOrigin(b.group, storage.ReplicaID(m.GetFrom()), from) {
				kept = append(kept, m)
				continue
			}
			t.metrics.dropped.WithLabelValues(dropForeign).Inc()
			t.logThrottle.loggerFor("elsewhere").Warn("message dropped: its replica is on another node", "group", b.group, "replica", m.GetFrom(), "node", from)
		}
		if len(kept) > 0 {
			t.metrics.messagesReceived.Add(float64(len(kept)))
			t.cfg.Receive(b.group, kept)
		}
	}
}

// checkOrigin reports whether replica r is on node n. If the replica is unknown, it learns that
// route.
func (t *Transport) checkOrigin(g storage.RaftGroupID, r storage.ReplicaID, n identity.NodeID) bool {
	if at, ok := t.cfg.Resolve(g, r); ok {
		return at == n
	}
	return t.routes.learn(g, r, n)
}

func (f *frameReader) readHeader(limit int) (frameHeader, uint32, error) {
	if _, err := io.ReadFull(f.r, f.head[:]); err != nil {
		return frameHeader{}, 0, err
	}
	return parseHeader(f.head[:], limit)
}

// readMessages reads a frame's body. It returns nothing unless the checksum matches. The result is
// valid until the next call; the messages in it stay valid.
func (f *frameReader) readMessages(h frameHeader, crc uint32) ([]groupMessages, error) {
	left := h.size - 4
	if left < 0 {
		return nil, fmt.Errorf("%w: %d bytes of messages", errFrame, h.size)
	}
	word, err := f.read(4, &crc)
	if err != nil {
		return nil, err
	}
	count := int(binary.BigEndian.Uint32(word))
	if count > maxMessages || count*8 > left {
		return nil, fmt.Errorf("%w: %d messages in %d bytes", errFrame, count, left)
	}
	cells, list := make([]messageAlloc, count), make([]*pb.Message, count)
	clear(f.batches)
	f.batches = f.batches[:0]
	for i := range cells {
		group, n, err := f.readMessage(&cells[i], left, &crc)
		if err != nil {
			return nil, err
		}
		left -= n
		list[i] = &cells[i].m
		f.collect(group, list[:i+1])
	}
	if left != 0 || crc != h.crc {
		return nil, fmt.Errorf("%w: checksum differs, or %d bytes are left over", errFrame, left)
	}
	return f.batches, nil
}

// collect adds the last message of list to the last batch, or starts a new batch if the group
// differs.
func (f *frameReader) collect(g storage.RaftGroupID, list []*pb.Message) {
	n := len(list)
	if k := len(f.batches) - 1; k >= 0 && f.batches[k].group == g {
		start := n - 1 - len(f.batches[k].messages)
		f.batches[k].messages = list[start:n:n]
		return
	}
	f.batches = append(f.batches, groupMessages{g, list[n-1 : n : n]})
}

// readMessage reads one message into c and returns how many bytes of the body it consumed.
func (f *frameReader) readMessage(c *messageAlloc, left int, crc *uint32) (g storage.RaftGroupID, n int, err error) {
	if left < 8 {
		return 0, 0, fmt.Errorf("%w: %d bytes for a message", errFrame, left)
	}
	word, err := f.read(8, crc)
	if err != nil {
		return 0, 0, err
	}
	g, n = storage.RaftGroupID(binary.BigEndian.Uint32(word)), int(binary.BigEndian.Uint32(word[4:]))
	if n > left-8 || n > f.limit {
		return 0, 0, fmt.Errorf("%w: message of %d bytes", errFrame, n)
	}
	b, err := f.read(n, crc)
	if err != nil {
		return 0, 0, err
	}
	return g, n + 8, decodeMessage(c, b, n > scratchBytes)
}

// read reads n bytes, into scratch if they fit and otherwise into a new slice.
func (f *frameReader) read(n int, crc *uint32) ([]byte, error) {
	b := f.scratch[:min(n, scratchBytes)]
	if n > scratchBytes {
		b = make([]byte, n)
	}
	if _, err := io.ReadFull(f.r, b); err != nil {
		return nil, noEOF(err)
	}
	*crc = crc32.Update(*crc, castagnoli, b)
	return b, nil
}
