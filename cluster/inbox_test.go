package cluster

import (
	"fmt"
	"reflect"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/replica"
)

// A recycled input must neither repeat a request nor keep its memory alive.
func TestRecycledInputIsEmpty(t *testing.T) {
	in := groupInput{
		proposals: []proposal{{term: 1}}, proposalBytes: 1, reads: []func(uint64, error){func(uint64, error) {}}, messages: []*pb.Message{{}},
		appended: []*replica.AppendJob{{}}, applied: []*replica.ApplyJob{{}}, fetched: []fetchResult{{}}, ticks: 1, campaign: true,
	}
	var b groupInbox
	b.recycle(in)
	for _, element := range all(in.proposals[0], in.reads[0], in.messages[0], in.appended[0], in.applied[0]) {
		if !reflect.ValueOf(element).IsZero() {
			t.Errorf("a %T is kept", element)
		}
	}
	b.take()
	next := b.take()
	if got, want := fmt.Sprint(next), fmt.Sprint(groupInput{}); got != want {
		t.Errorf("the next input is %s", got)
	}
	if reused := cap(next.proposals) + cap(next.reads) + cap(next.messages) + cap(next.appended) + cap(next.applied); reused != 5 {
		t.Errorf("%d of 5 slices are reused", reused)
	}
	if again := b.take(); cap(again.proposals) != 0 {
		t.Error("two inputs share a slice")
	}
}

func TestClosedInboxReturnsItsInputOnce(t *testing.T) {
	b := groupInbox{in: groupInput{proposals: []proposal{{}}}}
	if first, second := b.close(), b.close(); len(first.proposals) != 1 || len(second.proposals) != 0 {
		t.Errorf("%d and %d proposals", len(first.proposals), len(second.proposals))
	}
}
