package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// frameWriter writes frames of messages to a connection.
type frameWriter struct {
	conn net.Conn
	enc  frameEncoder
	vec  net.Buffers
	flat []byte // buffer for connections without vectored writes
}

// connWriter writes the frames of one raft connection.
type connWriter struct {
	frameWriter
	p        *peer
	messages []queuedMessage
	pings    *pinger
	readErr  chan error // the result of readPongs
}

func newConnWriter(p *peer, conn net.Conn) *connWriter {
	return &connWriter{p: p, frameWriter: frameWriter{conn: conn}, pings: newPinger(p, conn), readErr: make(chan error, 1)}
}

// run writes until the connection breaks or the peer is shut down.
func (s *connWriter) run() error {
	stop := context.AfterFunc(s.p.ctx, s.close)
	defer stop()
	s.p.pinger.Store(s.pings)
	defer s.p.pinger.Store(nil)
	var reader sync.WaitGroup
	reader.Go(func() { s.readErr <- s.readPongs() })
	err := s.writeLoop()
	s.close()
	reader.Wait()
	s.pings.stop()
	if errors.Is(err, net.ErrClosed) {
		err = <-s.readErr // readPongs closed the connection and has the cause
	}
	return err
}

// close closes the connection, after a last reading of its statistics.
func (s *connWriter) close() {
	s.p.link.end()
	s.p.t.closeConn(s.conn)
}

func (s *connWriter) writeLoop() error {
	if err := s.sendPing(); err != nil {
		return err
	}
	for {
		if err := s.drain(); err != nil {
			return err
		}
		if err := s.wait(); err != nil {
			return err
		}
	}
}

// wait blocks until there are messages to write or it has sent a ping.
func (s *connWriter) wait() error {
	select {
	case <-s.p.outbox.wakeup:
		return nil
	case <-s.pings.timer.C:
		return s.sendPing()
	case err := <-s.readErr:
		s.readErr <- err // put the error back, because the run method may read it again
		return err
	case <-s.p.ctx.Done():
		return s.p.ctx.Err()
	}
}

// drain writes frames until the outbox is empty. It sends a due ping between two frames.
func (s *connWriter) drain() error {
	for more := true; more; {
		s.messages, more = s.p.outbox.take(s.messages[:0], s.p.t.cfg.FrameBytes)
		if len(s.messages) == 0 {
			return nil
		}
		err := s.writeFrame()
		clear(s.messages)
		if err != nil {
			return err
		}
		select {
		case <-s.pings.timer.C:
			if err := s.sendPing(); err != nil {
				return err
			}
		default:
		}
	}
	return nil
}

// writeFrame writes s.messages as one frame.
func (s *connWriter) writeFrame() error {
	pieces, size, err := s.encode(s.messages)
	if err != nil {
		s.p.dropAll(s.messages, dropBroken)
		return err
	}
	s.p.farness.sincePong.Add(int64(size))
	s.pings.markUsed()
	t := s.p.t
	began := t.now()
	if began-s.pings.sentAt >= t.cfg.Keepalive {
		// A ping that shares this write causes no extra wake-up.
		pieces = append(pieces, s.pings.next())
		size += headerSize + pingBodySize
	}
	if err := s.write(pieces, size); err != nil {
		s.p.dropAll(s.messages, dropBroken)
		return fmt.Errorf("write %d messages: %w", len(s.messages), err)
	}
	t.metrics.countSent(len(s.messages), size)
	s.p.observeWrite(size, t.now()-began)
	return nil
}

func (s *connWriter) write(pieces [][]byte, size int) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(s.p.t.cfg.WriteTimeout)); err != nil {
		return err
	}
	return s.writePieces(pieces, size)
}

// encode encodes messages as one frame. It returns the frame's pieces and their total size. The pieces are valid until the next call.
func (s *frameWriter) encode(messages []queuedMessage) (pieces [][]byte, size int, err error) {
	s.enc.begin()
	for _, it := range messages {
		if err := s.enc.add(it.group, it.m, it.size); err != nil {
			return nil, 0, err
		}
	}
	pieces = s.enc.end()
	return pieces, s.enc.size, nil
}

// writePieces writes all pieces in one call. On a plain TCP connection it uses a vectored write.
func (s *frameWriter) writePieces(pieces [][]byte, size int) error {
	if _, ok := s.conn.(*net.TCPConn); ok {
		s.vec = pieces
		_, err := s.vec.WriteTo(s.conn)
		return err
	}
	if cap(s.flat) < size {
		s.flat = make([]byte, 0, size)
	}
	s.flat = s.flat[:0]
	for _, b := range pieces {
		s.flat = append(s.flat, b...)
	}
	_, err := s.conn.Write(s.flat)
	return err
}

func (s *connWriter) sendPing() error {
	return s.write([][]byte{s.pings.next()}, headerSize+pingBodySize)
}

// readPongs reads pongs until an error occurs. It then closes the connection, to interrupt a
// blocked write.
func (s *connWriter) readPongs() error {
	defer s.close()
	t := s.p.t
	buf := make([]byte, pingBodySize)
	for {
		if err := s.pings.awaitPong(); err != nil {
			return err
		}
		kind, body, err := readFrame(s.conn, buf, pingBodySize)
		if err != nil {
			return fmt.Errorf("wait for pong: %w", err)
		}
		pong, err := parsePing(body)
		if err != nil || kind != framePong {
			return fmt.Errorf("%w: kind %d where a pong should be", errFrame, kind)
		}
		now := t.now()
		s.p.recordPing(pong, now)
		s.pings.recordPong(pong.mono)
		s.p.clock.add(pong.mono, now, pong.wall, t.wallOffset(now))
		s.p.observePong(now - pong.mono)
		t.metrics.roundTrip.Observe((now - pong.mono).Seconds())
	}
}
