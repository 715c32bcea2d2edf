package verify

import "testing"

// Newer packets neither finish a backlog nor hold it up.
func TestBacklogIgnoresNewerPackets(t *testing.T) {
	v := New(2)
	send := func(r int) uint32 {
		index, _ := v.Send(r, 0)
		v.Ack(r, index, uint64(index)+1, false)
		return index
	}
	settle := func(r int, index uint32) {
		v.Deliver(r, Delivery{Index: index, Number: uint64(index) + 1, Token: 1})
		v.Settle(r, uint64(index)+1, 1, 0)
	}
	first, second := send(0), send(1)
	b := v.Backlog()
	settle(0, first)
	settle(0, send(0))
	if b.Finished() {
		t.Error("finished although an old packet is unsettled")
	}
	send(1)
	settle(1, second)
	if !b.Finished() {
		t.Error("not finished although only a new packet is unsettled")
	}
}
