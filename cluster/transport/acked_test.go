package transport

import (
	"sync"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/storage"
)

// Both ends of a connection receive the other's record of acknowledged indexes before the first
// message.
func TestAckedComesFirst(t *testing.T) {
	w := newWorld(t)
	var mu sync.Mutex
	told := map[identity.NodeID]string{}
	known := func(says string) func(*Config) {
		return func(c *Config) {
			c.Acked = func(identity.NodeID) string { return says }
			c.OnHello = func(h Hello) {
				mu.Lock()
				defer mu.Unlock()
				told[h.Node] = h.Acked
			}
			receive := c.Receive
			c.Receive = func(g storage.RaftGroupID, ms []*pb.Message) {
				mu.Lock()
				if told[nodeID(int(ms[0].GetFrom()))] == "" {
					t.Error("a message came before the hello was shown")
				}
				mu.Unlock()
				receive(g, ms)
			}
		}
	}
	a, b := w.start(1, known("by a")), w.start(2, known("by b"))
	a.Send(0, []*pb.Message{appendMessage(1, 2, 3, 4)})
	b.await("the message", func(got []receivedMessage) bool { return len(got) == 1 })
	mu.Lock()
	defer mu.Unlock()
	if told[nodeID(1)] != "by a" || told[nodeID(2)] != "by b" {
		t.Errorf("told: %v", told)
	}
}
