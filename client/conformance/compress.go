package conformance

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"net/http"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/waystation/waystation/messages/waystation/v1"
)

const acceptGzipFrames = "application/x-waystation-frames; compression=gzip"

// These are the faulty values of `compression=` in the step `node delivers`. Any other value compresses correctly.
const (
	damaged   = "damaged"   // the compressed bytes are cut off
	oversized = "oversized" // the message is valid, but each content is padded to oversizedBytes
)

const oversizedBytes = 65 << 20

func (m message) content(d *pb.Delivery) []byte {
	content := d.GetPacket().GetContent()
	if m.compression == oversized {
		return append(content, bytes.Repeat([]byte(" "), oversizedBytes)...)
	}
	return content
}

func (m message) damage(compressed []byte) []byte {
	if m.compression == damaged {
		return compressed[:len(compressed)-1]
	}
	return compressed
}

// packed returns the response for gRPC. It builds packed packets itself, because wire.Pack leaves small contents alone.
func (m message) packed() *pb.WorkResponse {
	if m.compression == "" {
		return m.WorkResponse
	}
	for _, d := range m.GetDeliveries() {
		block := m.damage(s2.Encode(nil, m.content(d)))
		packet := binary.LittleEndian.AppendUint32(make([]byte, 5), uint32(len(block)))
		packet, _ = proto.MarshalOptions{}.MarshalAppend(append(packet, block...), &pb.CodePacket{RepoId: d.GetPacket().GetRepoId()})
		d.Packet = nil
		d.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), packet))
	}
	return m.WorkResponse
}

// frame returns the type and the payload of the frame for HTTP.
func (m message) frame() (kind byte, payload []byte) {
	for _, d := range m.GetDeliveries() {
		if d.GetPacket() != nil {
			d.Packet.Content = m.content(d)
		}
	}
	payload, _ = proto.Marshal(m.WorkResponse) // cannot fail: all strings come from scripts and parsed messages
	if m.compression == "" {
		return 0, payload
	}
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	_, _ = w.Write(payload)
	_ = w.Close()
	return 2, m.damage(out.Bytes())
}

// decompress replaces a compressed body by its content. If it refuses the request instead, it returns false.
func (n *node) decompress(w http.ResponseWriter, r *http.Request) bool {
	if r.Header.Get("Content-Encoding") != "gzip" {
		return true
	}
	n.cluster.mu.Lock()
	rule := n.cluster.observe("compressed request node=%d", n.number)
	n.cluster.mu.Unlock()
	body, err := gzip.NewReader(r.Body)
	switch {
	case rule.refusal.GetCode() == "PERMISSION_DENIED":
		http.Error(w, "a proxy's page", http.StatusForbidden)
	case rule.refusal != nil || err != nil:
		refuse(w, http.StatusBadRequest, "INVALID_ARGUMENT")
	default:
		r.Body = body
		return true
	}
	return false
}
