package codec

import (
	"strings"
	"testing"
	"unsafe"

	"github.com/waystation/waystation/messages/wire"
)

func TestMalformedFrameHoldsNoMemory(t *testing.T) {
	c, f := NewServer(NewPool(), wire.DefaultLimits()), new(PublishFrame)
	if err := c.Unmarshal(encoded("\x0a\x00\x0a\x7f"), f); err != nil || DecodeError(f) == nil || f.Bytes() != 0 || f.Packets != nil {
		t.Fatalf("got %v, %v, %d bytes, %d packets", err, DecodeError(f), f.Bytes(), len(f.Packets))
	}
	if err := c.Unmarshal(encoded("\x0a\x00"), f); err != nil || DecodeError(f) != nil {
		t.Errorf("the next frame: %v, %v", err, DecodeError(f))
	}
}

func TestFrameIsChargedForItsPacketViews(t *testing.T) {
	f := new(PublishFrame)
	if err := NewClient(NewPool()).Unmarshal(encoded(strings.Repeat("\x0a\x03\x0a\x01r", 100)), f); err != nil {
		t.Fatal(err)
	}
	if got, want := f.Bytes(), 1024+100*int(unsafe.Sizeof(wire.Packet{})); got != want {
		t.Errorf("%d bytes, want %d", got, want)
	}
	views := f.Packets
	if f.Free(); views[99].Repo != nil {
		t.Error("a recycled view keeps the buffer alive")
	}
}

func TestServerAppliesItsOwnFrameLimit(t *testing.T) {
	limits := wire.DefaultLimits()
	limits.FramePackets = 2
	for packets, refused := range map[int]bool{2: false, 3: true} {
		f := new(PublishFrame)
		if err := NewServer(NewPool(), limits).Unmarshal(encoded(strings.Repeat("\x0a\x00", packets)), f); err != nil || (DecodeError(f) != nil) != refused {
			t.Errorf("%d packets: %v, %v", packets, err, DecodeError(f))
		}
	}
}
