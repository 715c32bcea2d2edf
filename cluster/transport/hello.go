package transport

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/enum"
)

// Version is this build's protocol version, and OldestVersion is the oldest that it supports. Two
// builds can connect if their ranges overlap.
const (
	Version       = 1
	OldestVersion = 1
)

// magic starts every peer connection. The magic and the hello's layout are the same in all
// versions.
var magic = [8]byte{'W', 'A', 'Y', 'S', 'T', 'N', 0, 1}

// http2Preface starts an HTTP/2 connection.
const http2Preface = "PRI * HTTP/2.0\r\n"

const (
	maxHello = 64 << 10
	maxName  = 1 << 10
	maxText  = 4 << 10
	// MaxAcked limits Hello.Acked, leaving space for the hello's other fields.
	MaxAcked = 48 << 10
)

// ConnKind is the purpose of a connection.
type ConnKind uint8

// The kinds of connections.
const (
	ConnRaft     ConnKind = 1
	ConnSnapshot ConnKind = 2
	ConnRelay    ConnKind = 4
	// ConnAppends and ConnSnapshotSeries are extra connections to a distant peer.
	ConnAppends        ConnKind = 3
	ConnSnapshotSeries ConnKind = 5
	// connReceiver plus a receiver's number is the kind of that receiver's connection. See Hello.Receivers.
	connReceiver ConnKind = 16
)

// String returns the kind's name.
func (l ConnKind) String() string {
	if l.isReceiver() {
		return "receiver"
	}
	return enum.Name(l, "connection kind", []string{ConnRaft: "raft", ConnSnapshot: "snapshot", ConnAppends: "append", ConnRelay: "relay", ConnSnapshotSeries: "snapshot series"})
}

func (l ConnKind) isReceiver() bool { return l > connReceiver && l < connReceiver+maxReceivers }

func (l ConnKind) carriesSnapshots() bool { return l == ConnSnapshot || l == ConnSnapshotSeries }

// Hello identifies a node. Both ends of a new connection send one.
type Hello struct {
	// Version and Oldest are the newest and the oldest protocol version that the sender supports.
	Version, Oldest uint32
	Cluster         meta.ClusterID
	Node            identity.NodeID
	Boot, Life      uint64
	Name            string
	Feature, Format uint32
	// Wall is the sender's clock in Unix nanoseconds.
	Wall int64
	// Dialled is the node that the sender wants to reach. It is zero in a reply.
	Dialled identity.NodeID
	Kind    ConnKind
	// Acked is the sender's record of what the receiver's replicas have acknowledged. See
	// Config.Acked.
	Acked string
	// A node of 0.6.0 uses frameSnapTurn, the extra connections and frameRestPing only with a peer that sets these.
	SnapshotTurns, FarLinks, Rests bool
	// Receivers is the sender's Config.Receivers, in the hello of a raft connection. A node with one receiver leaves it out.
	Receivers uint8

	// Remote and TLS come from the connection and are not sent. TLS is nil on a plain connection.
	Remote net.Addr
	TLS    *tls.ConnectionState
}

// Field numbers of a hello. They are never reused. Unknown fields are skipped, so later builds can
// add some.
const (
	helloVersion = 1 + iota
	helloOldest
	helloCluster
	helloNode
	helloBoot
	helloLife
	helloName
	helloFeature
	helloFormat
	helloWall
	helloDialled
	helloKind
	helloAcked
	helloSnapshotTurns
	helloFarLinks
	helloRests
	helloReceivers
)

// errHello means that the received bytes are not a valid hello.
var errHello = errors.New("bad hello")

func appendNumber(b []byte, num protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.VarintType), v)
}

func appendBytes(b []byte, num protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, num, protowire.BytesType), v)
}

func (h *Hello) append(b []byte) []byte {
	b = appendNumber(b, helloVersion, uint64(h.Version))
	b = appendNumber(b, helloOldest, uint64(h.Oldest))
	b = appendBytes(b, helloCluster, h.Cluster[:])
	b = appendBytes(b, helloNode, h.Node[:])
	b = appendNumber(b, helloBoot, h.Boot)
	b = appendNumber(b, helloLife, h.Life)
	b = appendBytes(b, helloName, []byte(h.Name))
	b = appendNumber(b, helloFeature, uint64(h.Feature))
	b = appendNumber(b, helloFormat, uint64(h.Format))
	b = appendNumber(b, helloWall, uint64(h.Wall))
	b = appendBytes(b, helloDialled, h.Dialled[:])
	b = appendNumber(b, helloKind, uint64(h.Kind))
	if h.Acked != "" {
		b = appendBytes(b, helloAcked, []byte(h.Acked))
	}
	if h.SnapshotTurns {
		b = appendNumber(b, helloSnapshotTurns, 1)
	}
	if h.FarLinks {
		b = appendNumber(b, helloFarLinks, 1)
	}
	if h.Rests {
		b = appendNumber(b, helloRests, 1)
	}
	if h.Receivers > 0 {
		b = appendNumber(b, helloReceivers, uint64(h.Receivers))
	}
	return b
}

func parseHello(b []byte) (h Hello, err error) {
	err = eachField(b, func(num protowire.Number, v uint64, data []byte) bool {
		switch num {
		case helloVersion:
			h.Version = uint32(v)
		case helloOldest:
			h.Oldest = uint32(v)
		case helloCluster:
			return copyExact(h.Cluster[:], data)
		case helloNode:
			return copyExact(h.Node[:], data)
		case helloBoot:
			h.Boot = v
		case helloLife:
			h.Life = v
		case helloName:
			h.Name = string(data)
			return len(data) <= maxName
		case helloFeature:
			h.Feature = uint32(v)
		case helloFormat:
			h.Format = uint32(v)
		case helloWall:
			h.Wall = int64(v)
		case helloDialled:
			return copyExact(h.Dialled[:], data)
		case helloKind:
			h.Kind = ConnKind(v)
			return v <= 0xff
		case helloAcked:
			h.Acked = string(data)
		case helloSnapshotTurns:
			h.SnapshotTurns = v != 0
		case helloFarLinks:
			h.FarLinks = v != 0
		case helloRests:
			h.Rests = v != 0
		case helloReceivers:
			h.Receivers = uint8(min(v, maxReceivers))
		}
		return true
	})
	if err == nil && (h.Version == 0 || h.Node.IsZero()) {
		err = fmt.Errorf("%w: no version or no node", errHello)
	}
	return h, err
}

func copyExact(to, from []byte) bool { return copy(to, from) == len(to) && len(from) == len(to) }

// eachField calls use for each field of b. use returns false if the value is invalid.
func eachField(b []byte, use func(num protowire.Number, v uint64, data []byte) bool) error {
	for len(b) > 0 {
		f, rest, ok := nextField(b)
		if !ok || !use(protowire.Number(f.tag>>3), f.num, f.data) {
			return fmt.Errorf("%w: field %d", errHello, f.tag>>3)
		}
		b = rest
	}
	return nil
}

// writeBlock writes prefix and then a hello or its reply, in one write: length u32, CRC32C u32,
// body.
func writeBlock(w io.Writer, prefix, body []byte) error {
	b := append(make([]byte, 0, len(prefix)+8+len(body)), prefix...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	_, err := w.Write(append(b, body...))
	return err
}

// readBlock reads what writeBlock wrote after the prefix.
func readBlock(r io.Reader) ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, noEOF(err)
	}
	size := binary.BigEndian.Uint32(head[:])
	if size > maxHello {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", errHello, size, maxHello)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, noEOF(err)
	}
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(head[4:]) {
		return nil, fmt.Errorf("%w: checksum differs", errHello)
	}
	return body, nil
}

// Field numbers of the reply to a hello.
const (
	replyCode = 1 + iota
	replyText
	replyHello
)

// appendHelloReply encodes a reply: the code and text of the refusal, if any, and this node's
// hello.
func appendHelloReply(b []byte, r *Refusal, own Hello) []byte {
	if r != nil {
		b = appendNumber(b, replyCode, uint64(r.Code))
		b = appendBytes(b, replyText, []byte(truncateText(r.Text)))
	}
	return appendBytes(b, replyHello, own.append(nil))
}

// parseHelloReply returns the peer's hello, and its refusal, if any.
func parseHelloReply(b []byte) (h Hello, r *Refusal, err error) {
	code, text := RefusalCode(0), ""
	var inner error
	err = eachField(b, func(num protowire.Number, v uint64, data []byte) bool {
		switch num {
		case replyCode:
			code = RefusalCode(min(v, uint64(refusedOther)))
		case replyText:
			text = truncateText(string(data))
		case replyHello:
			h, inner = parseHello(data)
		}
		return true
	})
	if err = errors.Join(err, inner); err == nil && h.Version == 0 {
		err = fmt.Errorf("%w: no hello in the answer", errHello)
	}
	if code != 0 {
		r = &Refusal{Code: code, Text: text}
	}
	return h, r, err
}

func truncateText(s string) string { return s[:min(len(s), maxText)] }
