package codec

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
)

func TestRawIsReleasedWithItsLastBuffer(t *testing.T) {
	c := NewClient(NewPool())
	large, small := bytes.Repeat([]byte("L"), 2000), []byte("small")
	want := string(large) + "small" + string(large)
	out, err := c.Marshal(&Raw{Bytes: large, Parts: [][]byte{small, large}})
	if err != nil || string(out.Materialize()) != want {
		t.Fatalf("without Release: %d bytes, %v", out.Len(), err)
	}
	released := 0
	if out, err = c.Marshal(&Raw{Bytes: large, Parts: [][]byte{small, large}, Release: func() { released++ }}); err != nil || len(out) != 3 {
		t.Fatalf("%d buffers, %v", len(out), err)
	}
	clear(small) // small parts are not counted, so they must be copies
	if string(out.Materialize()) != want {
		t.Error("the message differs")
	}
	for i, b := range out {
		if released != 0 {
			t.Fatalf("released before buffer %d was freed", i)
		}
		b.Free()
	}
	if released != 1 {
		t.Errorf("released %d times", released)
	}
}

func TestRawReceivesIntoItsOwnMemory(t *testing.T) {
	c := NewClient(NewPool())
	for _, size := range []int{0, 3, 4, 9} {
		own, first := make([]byte, size), []byte("ab")
		r := &Raw{Bytes: own, Parts: [][]byte{[]byte("stale")}}
		if err := c.Unmarshal(mem.BufferSlice{mem.SliceBuffer(first), mem.SliceBuffer("cd")}, r); err != nil {
			t.Fatal(err)
		}
		clear(first)
		if reused := size > 0 && &r.Bytes[0] == &own[0]; string(r.Bytes) != "abcd" || r.Parts != nil || reused != (size >= 4) {
			t.Errorf("with %d bytes: %q, parts %q, reused %v", size, r.Bytes, r.Parts, reused)
		}
	}
}
