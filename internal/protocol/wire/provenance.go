package wire

import (
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"
)

// Provenance holds the fields of a CodePacket that say where the packet and its id come from, and how long they are remembered.
type Provenance struct {
	Webhook, IDByContent, ForgetIdle, FromWorker bool
	Depth                                        uint32
	IDWindowMs                                   int64 // 0: not set, or outside its limits
	Origin, Root                                 []byte
	// FirstRoot is the first occurrence of the field root, while Root is the last. They differ in some next packets: see WithRoot.
	FirstRoot []byte
	// IsSend is true for a next packet from another repository. It has a depth, but begins a new chain here.
	IsSend bool
}

// ContinuesChain reports whether the packet is a next packet of an earlier packet in the same repository.
func (x *Provenance) ContinuesChain() bool { return x.Depth > 0 && !x.IsSend }

// ProvenanceOf reads the provenance fields of an encoded CodePacket. It checks no other field. The result aliases the input.
func ProvenanceOf(raw []byte) (x Provenance) {
	var window protoTime
	isTimer := false
	for s := scan(raw); s.next(); {
		switch s.key {
		case 5<<3 | bytes:
			x.IsSend = isSendPosition(s.bytes)
		case 15<<3 | varint:
			x.Webhook = s.value != 0
		case idByContentKey:
			x.IDByContent = s.value != 0
		case depthKey:
			x.Depth = uint32(s.value)
		case originKey:
			x.Origin = s.bytes
		case rootKey:
			if x.Root = s.bytes; x.FirstRoot == nil {
				x.FirstRoot = s.bytes
			}
		case idWindowKey:
			window.merge(s.bytes)
		case forgetIdleKey:
			x.ForgetIdle = s.value != 0
		case fromWorkerKey:
			x.FromWorker = s.value != 0
		case timerInKey, timerAtKey:
			isTimer = true
		}
	}
	if x.IsSend || isTimer {
		x.Root = []byte(NoRoot)
	}
	if ms := window.durationMs(); IsIDWindow(ms) {
		x.IDWindowMs = ms
	}
	return x
}

// UnknownRoot is a packet's root if the send time of the original packet is not known. A packet with this root never replaces another.
const UnknownRoot = "unknown/0"

// NoRoot is the root of a send or a timer, which its next packets and its copies inherit. Such a packet may result from an old push, or
// be one of many results of a push. So it neither replaces another packet, nor is it replaced.
const NoRoot = "none/0"

// InheritedAge returns the CLUSTER/SEQUENCE of the earlier packet whose age this packet inherits. For a follow-up packet, that is the
// first packet of its chain. For a mirrored copy, it is the original. The result is empty for a packet that was sent directly.
func (x *Provenance) InheritedAge() string {
	switch {
	case len(x.Root) > 0:
		return string(x.Root)
	case x.ContinuesChain(): // earlier versions published next packets without a root
		return UnknownRoot
	}
	return string(x.Origin)
}

// Place identifies a packet of a repository by a cluster and a sequence. It is the parsed form of the text CLUSTER/SEQUENCE.
type Place struct {
	Cluster uint64 // a hash of the cluster's id, or 0 for the local cluster
	Seq     uint64
}

// FormatPlace returns CLUSTER/SEQUENCE, for a packet's origin or root field. An empty cluster id means the cluster that stores the packet.
func FormatPlace(cluster string, seq uint64) string {
	return cluster + "/" + strconv.FormatUint(seq, 10)
}

// ParsePlace parses CLUSTER/SEQUENCE. It returns the zero Place for an invalid text.
func ParsePlace(text string) Place {
	cluster, digits, found := strings.Cut(text, "/")
	if !found {
		return Place{}
	}
	switch seq, err := strconv.ParseUint(digits, 10, 64); {
	case err != nil:
		return Place{}
	case cluster == "":
		return Place{0, seq}
	default:
		return Place{max(xxhash.Sum64String(cluster), 1), seq}
	}
}

// IsZero reports whether p names no packet.
func (p Place) IsZero() bool { return p == Place{} }

// Follows reports whether p and q are in the same cluster, and p has the higher sequence.
func (p Place) Follows(q Place) bool { return p.Cluster == q.Cluster && p.Seq > q.Seq }

// WithRoot returns a copy of a valid, encoded CodePacket, in which the field `root` is set, unless empty, and the field `origin` is removed.
//
// The root gives a next packet its age. If the chain's first packet was mirrored or imported, the root does not name that packet in
// this cluster, as the argument `first` does. The field is then written twice. Protobuf readers see only the second value, the root.
func WithRoot(packet []byte, first, root string) []byte {
	out := make([]byte, 0, len(packet)+sizeWideBytes(first)+sizeWideBytes(root))
	if out = appendWithout(out, packet, protowire.Number(originKey>>3), protowire.Number(rootKey>>3)); first != root {
		out = appendWideBytes(out, rootKey, first)
	}
	return appendWideBytes(out, rootKey, root)
}
