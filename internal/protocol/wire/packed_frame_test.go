package wire_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

func frameOfPackets(packets ...[]byte) (frame []byte) {
	for _, p := range packets {
		frame = protowire.AppendBytes(protowire.AppendTag(frame, 1, protowire.BytesType), p)
	}
	return frame
}

// receiveFrame parses and unpacks a frame as a node does. It also returns the number of bytes allocated for unpacking.
func receiveFrame(l wire.Limits, frame []byte) (packets []wire.Packet, allocated int, err error) {
	if packets, err = l.WalkFrame(frame, nil); err == nil && wire.StatedSize(packets) > 0 {
		l.UnpackFrame(packets, func(size int) []byte {
			allocated += size
			return make([]byte, size)
		})
	}
	return packets, allocated, err
}

func TestPackedFrameArrivesAsItWasSent(t *testing.T) {
	random := make([]byte, 4096)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	letters := bytes.Map(func(r rune) rune { return 'a' + rand.Int32N(26) }, code) // looks like text, but does not shrink
	encoded := wire.AppendPacket(nil, &wire.PacketFields{RepoID: "r", Content: code, Encoding: 2})
	unknownFields := protowire.AppendBytes(protowire.AppendTag(packetWith(mustPack(t, packetWith(code))), 99, protowire.BytesType), code)
	sent := [][]byte{packetWith(code), packetWith(random), packetWith(letters), encoded, packetWith(code[:100]), unknownFields, packetWith(code)}
	mark := []byte{15 << 3, 7}
	frame, ok := wire.PackFrame(nil, slices.Concat(mark, frameOfPackets(sent...), mark))
	testkit.Equal(t, "packed, with its marks", ok && bytes.HasPrefix(frame, mark) && bytes.HasSuffix(frame, mark), true)
	if _, again := wire.PackFrame(nil, frame); again {
		t.Error("a packet is packed twice")
	}
	packets, _, err := receiveFrame(wire.DefaultLimits(), frame)
	testkit.NoError(t, err)
	testkit.Equal(t, "packets", len(packets), len(sent))
	for i, p := range packets {
		testkit.Equal(t, fmt.Sprint("packet ", i, " is unchanged"), p.Bad == nil && bytes.Equal(p.Raw, sent[i]), true)
		testkit.Equal(t, fmt.Sprint("packet ", i, " has a packed form"), p.Packed != nil, i == 0 || i == 6)
	}
	packets[0].Reencode()
	testkit.Equal(t, "a changed packet has a packed form", packets[0].Packed != nil, false)
}

func TestPackedPacketsAreLimitedByTheirOriginalSize(t *testing.T) {
	l := wire.DefaultLimits()
	l.Content, l.FrameBytes = len(code), 2*len(code)
	packed := mustPack(t, packetWith(code))
	understated := slices.Clone(packed)
	binary.PutUvarint(understated[9:], uint64(len(code)-1))
	for name, c := range map[string]struct {
		packets   [][]byte
		want      string
		allocates bool
	}{
		"content":     {[][]byte{mustPack(t, packetWith(slices.Concat(code, code)))}, fmt.Sprintf("content: has %d bytes, at most %d", 2*len(code), len(code)), false},
		"frame":       {[][]byte{packed, packed, packed}, "are allowed in a frame", false},
		"understated": {[][]byte{understated}, "does not expand to", true},
		"cut":         {[][]byte{packed[:20]}, "is not a valid protobuf message", false},
	} {
		packets, allocated, err := receiveFrame(l, frameOfPackets(c.packets...))
		testkit.NoError(t, err)
		testkit.Equal(t, name+" allocates", allocated > 0, c.allocates)
		for _, p := range packets {
			if err := p.Validate(&l); err == nil || !strings.Contains(err.Error(), c.want) || p.Packed != nil {
				t.Errorf("%s: got %v, want %q", name, err, c.want)
			}
		}
	}
}

func TestUnpackerStopsAtItsRoom(t *testing.T) {
	packet := packetWith(code)
	u := wire.Unpacker{Room: 2*len(packet) - 1}
	testkit.Equal(t, "first packet", testkit.Must(u.Unpack(mustPack(t, packet))), packet)
	testkit.Equal(t, "second is refused", testkit.ErrorOf(u.Unpack(mustPack(t, packet))) != nil, true)
}

// A node may keep a packet's packed form only if that form decodes to exactly the fields that the node has validated.
func FuzzPackedFrame(f *testing.F) {
	packed := mustPack(f, packetWith(code))
	f.Add(frameOfPackets(packed, packetWith(code), packed))
	f.Add(frameOfPackets(slices.Concat(packed, []byte{2<<3 | 2, 1, 'x'}))) // a second content field overrides the packed content
	inField := slices.Concat(packed[:len(packed)-len(wire.OtherFields(packed))], protowire.AppendVarint([]byte{20<<3&0x7f | 0x82, 1}, uint64(3+len(code))))
	binary.LittleEndian.PutUint32(inField[1:], 4) // this offset puts the content inside an unknown field
	f.Add(frameOfPackets(inField))
	l := wire.DefaultLimits()
	l.Content, l.FrameBytes = 1<<16, 1<<17
	f.Fuzz(func(t *testing.T, frame []byte) {
		packets, allocated, _ := receiveFrame(l, frame)
		if allocated > l.FrameBytes+len(frame) {
			t.Fatalf("%d bytes expand to %d", len(frame), allocated)
		}
		for _, p := range packets {
			if p.Packed == nil {
				continue
			}
			v := testkit.Must(wire.ParsePacked(p.Packed))
			var fields wire.Packet
			if fields.Parse(v.Fields) != nil || !bytes.Equal(fields.Repo, p.Repo) || v.ContentSize != len(p.Content) || !bytes.Equal(testkit.Must(v.Unpack(nil)), p.Raw) {
				t.Fatalf("the packed form %x differs from the packet", p.Packed)
			}
		}
	})
}
