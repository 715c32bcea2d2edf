package wire_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

var code = []byte(strings.Repeat("if err != nil {\n\treturn fmt.Errorf(\"open log: %w\", err)\n}\n", 100))

func packetWith(content []byte) []byte {
	return wire.AppendPacket(nil, &wire.PacketFields{RepoID: "acme/api", Content: content, Kind: "diff", Metadata: map[string]string{"ref": "main"}})
}

func mustPack(t testing.TB, packet []byte) []byte {
	packed, ok := wire.Pack(nil, packet)
	if !ok {
		t.Fatal("not packed")
	}
	return packed
}

func TestPackedPacketKeepsItsFieldsReadable(t *testing.T) {
	packet := packetWith(code)
	more := wire.AppendPacket(nil, &wire.PacketFields{Cost: 7})
	packed := append(mustPack(t, packet), more...)
	v := testkit.Must(wire.ParsePacked(packed))
	testkit.Equal(t, "kind", string(wire.KindOf(v.Fields)), "diff")
	testkit.Equal(t, "appended field", wire.CostOf(v.Fields), 7)
	testkit.Equal(t, "size", v.Size(), len(packet)+len(more))
	testkit.Equal(t, "unpacked", string(testkit.Must(wire.Unpack([]byte("x"), packed))), "x"+string(packet)+string(more))
}

func TestOnlyCompressibleContentIsPacked(t *testing.T) {
	testkit.Equal(t, "code", wire.MayPack(code), true)
	testkit.Equal(t, "a line of code", wire.MayPack(code[:100]), false)
	random, source := make([]byte, 4096), rand.NewChaCha8([32]byte{})
	for range 100 {
		_, _ = source.Read(random)
		testkit.Equal(t, "random bytes", wire.MayPack(random), false)
	}
	dst, ok := wire.Pack([]byte("x"), packetWith(random))
	testkit.Equal(t, "packed", ok, false)
	testkit.Equal(t, "dst", string(dst), "x")
}

func TestContentOfAnotherSizeThanStatedIsRefused(t *testing.T) {
	for _, stated := range []int{len(code) - 1, len(code) + 1} {
		packed := mustPack(t, packetWith(code))
		binary.PutUvarint(packed[9:], uint64(stated))
		testkit.IsError(t, "unpack", testkit.ErrorOf(wire.Unpack(nil, packed)), wire.ErrPacked)
	}
}

func FuzzPacked(f *testing.F) {
	packet := packetWith(code)
	f.Add(packet)
	f.Add(mustPack(f, packet))
	f.Add(slices.Concat(packet, packet))
	f.Add(slices.Concat([]byte{0x92, 0}, binary.AppendUvarint(nil, uint64(len(code))), code)) // the field's key is encoded with an extra byte
	f.Add(slices.Concat([]byte{0x12, 0x80, 0x88, 0}, code[:1024]))                            // the field's length is encoded with an extra byte
	f.Fuzz(func(t *testing.T, b []byte) {
		if packed, ok := wire.Pack(nil, b); ok {
			if got, err := wire.Unpack(nil, packed); err != nil || !bytes.Equal(got, b) || len(packed) >= len(b) {
				t.Fatalf("%d bytes were packed into %d, and unpacked into %d: %v", len(b), len(packed), len(got), err)
			}
		}
		var p wire.Packet
		if wire.IsPacked(b) && p.Parse(b) == nil {
			t.Fatal("a valid packet counts as packed")
		}
		if v, err := wire.ParsePacked(b); err == nil && v.Size() < 1<<20 {
			if got, err := v.Unpack(nil); err == nil && len(got) != v.Size() || err != nil && !errors.Is(err, wire.ErrPacked) {
				t.Fatalf("stated %d bytes, unpacked %d: %v", v.Size(), len(got), err)
			}
		}
	})
}
