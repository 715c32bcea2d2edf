package transport

import (
	"encoding/binary"
	"fmt"
	"time"
)

// pingBody is the body of a ping or a pong. mono is the monotonic clock of the ping's sender, which
// the pong echoes. wall and headroom are the wall clock and the disk headroom of the node that
// writes the frame. Each is an i64, in nanoseconds or bytes.
type pingBody struct {
	mono     time.Duration
	wall     int64
	headroom int64
}

const pingBodySize = 24

func appendPing(b []byte, kind frameKind, p pingBody) []byte {
	var body [pingBodySize]byte
	binary.BigEndian.PutUint64(body[:], uint64(p.mono))
	binary.BigEndian.PutUint64(body[8:], uint64(p.wall))
	binary.BigEndian.PutUint64(body[16:], uint64(p.headroom))
	return appendFrame(b, kind, body[:]...)
}

func parsePing(b []byte) (pingBody, error) {
	if len(b) != pingBodySize {
		return pingBody{}, fmt.Errorf("%w: ping or pong of %d bytes", errFrame, len(b))
	}
	return pingBody{
		mono: time.Duration(binary.BigEndian.Uint64(b)), wall: int64(binary.BigEndian.Uint64(b[8:])),
		headroom: int64(binary.BigEndian.Uint64(b[16:])),
	}, nil
}

// ownPing returns a body with this node's current clock and headroom.
func (t *Transport) ownPing(mono time.Duration) pingBody {
	return pingBody{mono: mono, wall: t.cfg.Wall(), headroom: t.cfg.Headroom()}
}
