package transport

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

func TestSnapshotIsOpenedOnlyInItsTurn(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		a, b := w.piped(1, nil), w.piped(2, func(c *Config) { c.Logger = logger })
		receiver := w.piped(3, func(c *Config) { c.Logger = logger })
		resume := make(chan struct{})
		first := sendSnap(a, 3, func(io.Writer) error { <-resume; return nil })
		synctest.Wait()

		opened, second := 0, make(chan error, 1)
		send := func() {
			open := func() (*pb.Snapshot, error) { opened++; return noDescription() }
			b.SendSnapshot(6, message(pb.MsgSnap, 2, 3, 0), open, bytesOf(nil), func(err error) { second <- err })
		}
		begin := time.Now()
		send()
		err := <-second
		testkit.Prints(t, "busy, after, opened", "true 2s 0", errors.Is(err, replica.ErrBusy), time.Since(begin), opened)

		send()
		time.AfterFunc(time.Second, func() { close(resume) })
		testkit.Prints(t, "results", "<nil> <nil>", <-first, <-second)
		testkit.Prints(t, "opened", "1", opened)
		testkit.Prints(t, "failures", "0 0", b.metric("snapshots_failed_total"), receiver.metric("snapshots_failed_total"))
		testkit.Prints(t, "warnings", "false", strings.Contains(log.String(), "snapshot"))
	})
}

func TestWithdrawnSnapshotFreesTheTurn(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a, b := w.piped(1, nil), w.piped(2, nil)
		done, failure := make(chan error, 1), errors.New("no view")
		open := func() (*pb.Snapshot, error) { return nil, failure }
		a.SendSnapshot(5, message(pb.MsgSnap, 1, 2, 0), open, nil, func(err error) { done <- err })
		testkit.Prints(t, "result", "true", errors.Is(<-done, failure))
		testkit.Prints(t, "the next one", "<nil>", <-sendSnap(a, 2, bytesOf(nil)))
		testkit.Prints(t, "failures at the receiver", "0", b.metric("snapshots_failed_total"))
	})
}

// In a bubble, time must pass while a receiver gives way to other work and the sender is blocked.
func TestReceiverMayPause(t *testing.T) {
	inBubble(t, func(t *testing.T, w *testNetwork) {
		a := w.piped(1, nil)
		w.piped(2, func(c *Config) {
			c.ReceiveSnapshot = func(_ identity.NodeID, _ storage.RaftGroupID, _ *pb.Message, body io.Reader) error {
				<-time.After(5 * time.Second)
				_, err := io.Copy(io.Discard, body)
				return err
			}
		})
		testkit.Prints(t, "result", "<nil>", <-sendSnap(a, 2, bytesOf(make([]byte, 4*chunkBytes))))
	})
}
