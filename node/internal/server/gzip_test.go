package server_test

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func gzipOf(message []byte) []byte {
	var out bytes.Buffer
	w := testkit.Must(gzip.NewWriterLevel(&out, gzip.BestSpeed))
	testkit.Must(w.Write(message))
	_ = w.Close()
	return out.Bytes()
}

// statingSize returns a gzip member whose trailer states another size.
func statingSize(member []byte, size int) []byte {
	return binary.LittleEndian.AppendUint32(slices.Clone(member[:len(member)-4]), uint32(size))
}

func TestGzipOverHTTP(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		text, noise := []byte(strings.Repeat("func main() {}\n", 1000)), make([]byte, 16<<10)
		rand.Read(noise)
		frameOf := func(id string, content []byte) []byte {
			return testkit.Must(proto.Marshal(&waystationv1.PublishStreamRequest{Packets: []*waystationv1.CodePacket{{RepoId: "r", PacketId: id, Content: content}}}))
		}
		post := func(body []byte, encoding string) (int, []byte) {
			return h.n.request("POST", "/v1/packets", string(body), h.headers("Content-Type", protobufType, "Content-Encoding", encoding)...)
		}

		refused := frameOf("refused", text)
		member := gzipOf(refused)
		flipped := slices.Clone(member)
		flipped[len(flipped)-5] ^= 1
		for why, body := range map[string][]byte{
			"empty": nil, "not gzip": refused, "only a header": member[:10], "a wrong checksum": flipped, "two members": slices.Concat(member, member),
			"cut off": statingSize(member[:len(member)/2], len(refused)), "states less": statingSize(member, 100), "states more": statingSize(member, len(refused)+1),
		} {
			status, answer := post(body, "gzip")
			if why == "only a header" && status == 413 { // its last four bytes are read as the size
				continue
			}
			wantAnswer(t, why, status, answer, 400, "not one complete gzip member")
		}
		status, answer := post(gzipOf(make([]byte, 20<<20)), "gzip")
		wantAnswer(t, "expands beyond the limit", status, answer, 413, "split it")
		status, answer = post(gzipOf(frameOf("large", make([]byte, 9<<20))), "gzip")
		wantAnswer(t, "a content beyond the limit", status, answer, 200, "INVALID_ARGUMENT")
		status, answer = post(member, "br")
		wantAnswer(t, "another encoding", status, answer, 400, "Content-Encoding")

		const asks = "application/x-waystation-frames; compression=gzip"
		for id, x := range map[string]struct {
			header, value string
			content       []byte
			kind          byte
		}{
			"text": {"Accept", "*/*, " + asks, text, 2}, "random": {"Accept", asks, noise, 0}, "small": {"Accept", asks, text[:1000], 0},
			"an earlier client with fetch": {"Accept-Encoding", "gzip", text, 0},
		} {
			w := h.openSplit(`"credit":1`, x.header, x.value)
			await(t, "a receipt", func() bool {
				status, answer := post(gzipOf(frameOf(id, x.content)), "gzip")
				return status == 200 && !bytes.Contains(answer, []byte("UNAVAILABLE"))
			})
			d := w.delivery()
			testkit.Prints(t, id, fmt.Sprint(id, " true ", x.kind), d.GetPacket().GetPacketId(), bytes.Equal(d.GetPacket().GetContent(), x.content), w.lastKind)
			w.send(&waystationv1.WorkRequest{Drain: true})
			testkit.Equal(t, "settlement", w.settle(d), "OK")
		}
	})
}
