package server_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// stock is a client of the node with gRPC's own limits, which are the same in all languages: messages of 4 MiB at most.
func (n *node) stock() waystationv1.WaystationClient {
	n.t.Helper()
	conn, err := grpc.NewClient(n.Addresses.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	testkit.NoError(n.t, err)
	n.t.Cleanup(func() { conn.Close() })
	return waystationv1.NewWaystationClient(conn)
}

// A packet that fits into a response only by itself is delivered alone, and costs the packets
// around it no attempt.
func TestStockClientGetsLargePackets(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	sizes := []int{1 << 10, 2500 << 10, 1 << 10, 3900 << 10, 1 << 10, 2500 << 10}
	for i, size := range sizes {
		n.publish(fmt.Sprint("r", i), strings.Repeat("x", size))
	}
	n.ensureGroup("stream")
	n.ensureGroup("pull")
	client := n.stock()
	t.Run("Work", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		stream, err := client.Work(ctx)
		testkit.NoError(t, err)
		testkit.NoError(t, stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "stream", Credit: 100}}))
		for got := 0; got < len(sizes); {
			m, err := stream.Recv()
			if err != nil {
				t.Fatalf("after %d packets: %v", got, err)
			}
			got += len(m.GetDeliveries())
		}
	})
	t.Run("Pull", func(t *testing.T) {
		for got := 0; got < len(sizes); {
			m, err := client.Pull(t.Context(), &waystationv1.PullRequest{Group: "pull", Max: 100, WaitMs: 10_000})
			if err != nil {
				t.Fatalf("after %d packets: %v", got, err)
			}
			settle := &waystationv1.SettleRequest{Group: "pull"}
			for _, d := range m.GetDeliveries() {
				if d.GetAttempt() != 1 {
					t.Errorf("%s was charged: attempt %d", d.GetPacket().GetRepoId(), d.GetAttempt())
				}
				settle.Settlements = append(settle.Settlements, done(d))
			}
			testkit.NoError(t, testkit.ErrorOf(client.Settle(t.Context(), settle)))
			got += len(m.GetDeliveries())
		}
	})
	// A packet that is too large even then is the only one that the client misses.
	n.publish("huge", strings.Repeat("x", 5<<20))
	n.publish("next", "x")
	failed := 0
	for seen := false; !seen; {
		m, err := client.Pull(t.Context(), &waystationv1.PullRequest{Group: "pull", Max: 100, WaitMs: 10_000})
		if status.Code(err) == codes.ResourceExhausted && failed == 0 {
			failed++
			continue
		}
		if err != nil || len(m.GetDeliveries()) != 1 || m.GetDeliveries()[0].GetPacket().GetRepoId() != "next" || m.GetDeliveries()[0].GetAttempt() != 1 {
			t.Fatalf("beside a packet of 5 MiB: %v, %v", m, err)
		}
		seen = true
	}
}

// A page of dead letters with long errors also stays within the limit.
func TestStockClientListsDeadLetters(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	client := n.stock()
	for i := range 4 {
		n.publish(fmt.Sprint("r", i), strings.Repeat("x", 1500<<10))
		n.failOne("ci")
	}
	seen := 0
	for cursor := ""; ; {
		page, err := client.ListDeadLetters(t.Context(), &waystationv1.ListDeadLettersRequest{Group: "ci", Packets: true, Cursor: cursor})
		if err != nil {
			t.Fatalf("after %d: %v", seen, err)
		}
		seen += len(page.GetDead())
		if cursor = page.GetCursor(); cursor == "" {
			break
		}
	}
	if seen != 4 {
		t.Errorf("%d dead letters, want 4", seen)
	}
}

// The stream of a stock client ends at a packet of 5 MiB. By then the worker has settled all other packets that it got.
func TestStockStreamEndsWithNothingElseInHand(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	const small = 12
	for i := range small {
		if i == small/2 {
			n.publish("huge", strings.Repeat("x", 5<<20))
		}
		n.publish(fmt.Sprint("r", i), "x")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // shorter than a lease
	defer cancel()
	n.ensureGroup("ci")
	client := n.stock()
	for settled, ended := 0, false; settled < small || !ended; {
		stream, err := client.Work(ctx)
		testkit.NoError(t, err)
		_ = stream.Send(&waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "ci", Credit: 1000, LeaseMs: 600_000}})
		for held := 0; settled < small || !ended; {
			m, err := stream.Recv()
			if status.Code(err) == codes.ResourceExhausted && held == 0 && !ended {
				ended = true
				break
			}
			if err != nil {
				t.Fatalf("with %d packets in hand and %d settled: %v", held, settled, err)
			}
			for _, d := range m.GetDeliveries() {
				if d.GetAttempt() != 1 {
					t.Errorf("%s was charged: attempt %d", d.GetPacket().GetRepoId(), d.GetAttempt())
				}
				_ = stream.Send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{done(d)}})
			}
			settled += len(m.GetSettlements())
			held += len(m.GetDeliveries()) - len(m.GetSettlements())
		}
	}
}
