package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestPeersAddedBeforeStartAreServed(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		b := w.piped(2, nil)
		c := unstarted(w)
		c.Dial = b.cfg.Dial
		tr, err := New(c)
		testkit.NoError(t, err)
		a := &testNode{Transport: tr, w: w}
		defer a.stop()
		_, err = New(c)
		testkit.Prints(t, "a second transport on the registry is refused", "true", err != nil)
		done := a.offer(message(pb.MsgSnap, 1, 2, 0))
		elapse(time.Second)
		testkit.Prints(t, "before Start", "false 0", a.status(2).Connected, len(done))
		a.Start()
		elapse(time.Second)
		testkit.Prints(t, "after Start", "true 1", a.status(2).Connected, len(done))
	})
}

func TestStopWaitsForCallbacks(t *testing.T) {
	for _, callback := range []string{"Receive", "ReceiveSnapshot", "body", "done"} {
		inBubble(t, func(t *testing.T, w *testNetwork) {
			resume := make(chan struct{})
			block := func(name string) error {
				if name == callback {
					<-resume
				}
				return nil
			}
			a := w.piped(1, nil)
			n := w.piped(2, func(c *Config) {
				c.Receive = func(storage.RaftGroupID, []*pb.Message) { block("Receive") }
				c.ReceiveSnapshot = func(identity.NodeID, storage.RaftGroupID, *pb.Message, io.Reader) error {
					return block("ReceiveSnapshot")
				}
			})
			a.send(appendMessage(1, 2, 1, 1))
			a.offer(message(pb.MsgSnap, 1, 2, 0))
			n.SendSnapshot(7, message(pb.MsgSnap, 2, 1, 0), noDescription, func(io.Writer) error { return block("body") }, func(error) { block("done") })
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			testkit.Prints(t, "Stop during "+callback, "stop transport: context deadline exceeded", n.Stop(ctx))
			close(resume)
			n.stop()
			for _, to := range []int{1, 3} {
				testkit.Prints(t, "a snapshot after Stop", "true", errors.Is(<-n.offer(message(pb.MsgSnap, 2, to, 0)), ErrStopped))
			}
			late, _ := net.Pipe()
			testkit.Prints(t, "a connection is admitted after Stop", "false", n.addPending(late))
		})
	}
}

func TestOnlyAClearAnswerConfirmsASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		p := &peer{t: w.piped(1, nil).Transport}
		for _, c := range []struct {
			frame []byte
			want  error
		}{
			{appendFrame(nil, frameSnapResult, 0), nil},
			{appendFrame(nil, frameSnapResult, 2), ErrSnapshot},
			{appendFrame(nil, frameSnapResult), errFrame},
			{appendFrame(nil, framePong, 0), errFrame},
			{nil, io.ErrUnexpectedEOF},
		} {
			here, there := net.Pipe()
			go func() {
				there.Write(append(appendFrame(nil, frameKeepalive), c.frame...))
				time.Sleep(time.Second)
				there.Close()
			}()
			if err := (&snapshotWriter{snapshotConn: snapshotConn{t: p.t, conn: here}}).awaitResult(); !errors.Is(err, c.want) {
				t.Errorf("answer %x: %v, want %v", c.frame, err, c.want)
			}
			elapse(time.Second)
		}
	})
}

// On a delegate, the ReceiveSnapshot callback sends a snapshot and waits for the result. Stop must end that wait.
func TestStopFailsTheSnapshotThatACallbackWaitsFor(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, result := w.piped(1, nil), make(chan error, 1)
		var delegate *testNode
		delegate = w.piped(2, func(c *Config) {
			c.ReceiveSnapshot = func(identity.NodeID, storage.RaftGroupID, *pb.Message, io.Reader) error {
				time.Sleep(time.Second) // simulate the delegate's wait for its turn to send
				result <- <-delegate.offer(message(pb.MsgSnap, 2, 3, 0))
				return nil
			}
		})
		delegate.Connect(nodeID(3))
		a.offer(message(pb.MsgSnap, 1, 2, 0))
		synctest.Wait()
		testkit.NoError(t, delegate.Stop(t.Context()))
		testkit.IsError(t, "the delegated snapshot", <-result, ErrStopped)
	})
}
