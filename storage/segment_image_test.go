package storage

import (
	"fmt"
	"testing"
)

// putFrame writes both descriptors of a frame into an image, and returns the frame.
func putFrame(data []byte, nonce uint64, f segmentFrame) segmentFrame {
	descriptor := f.appendDescriptor(nil, nonce)
	copy(data[f.off:], descriptor)
	copy(data[f.trailerOffset():], descriptor)
	return f
}

func TestSearchFindsOnlyTheFrameThatIsAskedFor(t *testing.T) {
	v := segmentImage{data: make([]byte, 6000), nonce: 9}
	f := putFrame(v.data, 9, segmentFrame{seq: 7, off: 5000})
	_, lower := v.frameAt(5000, 6)
	_, earlier := v.frameAt(4990, 7)
	_, same := v.nextFrame(5000, 6)
	equal(t, "a lower number, an earlier offset, behind itself", []bool{lower, earlier, same}, []bool{false, false, false})
	clear(v.data[f.trailerOffset():])
	_, found := v.nextFrame(firstFrameOffset, 6)
	equal(t, "by its leading descriptor alone", found, true)
}

func TestUnreadableDescriptorsAreKnownAsSuch(t *testing.T) {
	for off, want := range map[uint32]bool{2*blockSize - 200: false, 2*blockSize - 60: true, 2*blockSize + 10: true} {
		v := segmentImage{data: make([]byte, 3*blockSize), nonce: 9, file: &retryFile{lostBlocks: map[int64]bool{2 * blockSize: true}}}
		f := putFrame(v.data, 9, segmentFrame{seq: 7, off: off, ops: []frameOp{{kind: opDelete, key: noiseOf(1, 40)}}})
		clear(v.data[2*blockSize:])
		equal(t, fmt.Sprint("a descriptor at ", off), v.descriptorUnreadable(int64(off)), want)
		var defects []frameDefect
		if want {
			defects = []frameDefect{{unreadable: true}, {unreadable: true}}
		}
		equal(t, "defects", v.verify(&f), defects)
	}
}

func TestFrameOfUnknownNonceIsFoundByItsPosition(t *testing.T) {
	withPacket := segmentFrame{seq: 7, off: 5000, bodyLen: uint32(storedBytes(500)), ops: []frameOp{{kind: opEntry, size: 500}}}
	for name, c := range map[string]struct {
		fill func(data []byte)
		want uint64
	}{
		"the first frame": {func(data []byte) {
			putFrame(data, 9, segmentFrame{seq: 7, off: firstFrameOffset})
			putFrame(data, 9, segmentFrame{seq: 8, off: 5000})
		}, 7},
		"the highest number": {func(data []byte) {
			putFrame(data, 9, segmentFrame{seq: 8, off: 5000})
			putFrame(data, 3, segmentFrame{seq: 2, off: 5500})
		}, 8},
		"only a leading descriptor":  {func(data []byte) { clear(data[putFrame(data, 9, withPacket).off+100:]) }, 7},
		"only a trailing descriptor": {func(data []byte) { clear(data[:putFrame(data, 9, withPacket).off+100]) }, 7},
		"a packet like a frame": {func(data []byte) {
			putFrame(data, 9, withPacket)
			putFrame(data, 3, segmentFrame{seq: 99, off: 5200})
		}, 7},
		"a copy at another offset": {func(data []byte) {
			putFrame(data, 9, withPacket)
			copy(data[4500:], (&segmentFrame{seq: 99, off: 5900}).appendDescriptor(nil, 3))
		}, 7},
	} {
		v := segmentImage{data: make([]byte, 6000)}
		c.fill(v.data)
		f, found := v.findOwnFrame(0)
		equal(t, name+": found, number, nonce", []any{found, f.seq, v.nonce}, []any{true, c.want, uint64(9)})
	}
}
