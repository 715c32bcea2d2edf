package outbox_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Each sender flushes after each packet, so that the senders constantly compete for the lock.
func TestManySendersKeepTheirOrderThroughFailures(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var calls atomic.Int32
	n.answerWith(func(context.Context, *waystationv1.CodePacket) error {
		if calls.Add(1)%9 == 0 {
			return refusal(client.CodeUnknown, "")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	var senders sync.WaitGroup
	for sender := range 6 {
		senders.Go(func() {
			for i := range 10 {
				store(t, o, fmt.Sprint("repo", sender%2), fmt.Sprint(sender, " ", i))
				if i%3 == 0 {
					flush(t, o)
				}
			}
		})
	}
	senders.Wait()
	bySender := map[string][]string{}
	for _, content := range n.contents("") {
		sender, i, _ := strings.Cut(content, " ")
		bySender[sender] = append(bySender[sender], i)
	}
	for _, sender := range numbers(6) {
		testkit.Equal(t, "packets of sender "+sender, bySender[sender], numbers(10))
	}
}

func TestSpellingsOfARepositoryKeepOneOrder(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var refused atomic.Bool
	n.answerWith(func(_ context.Context, p *waystationv1.CodePacket) error {
		if string(p.GetContent()) == "first" && !refused.Swap(true) {
			return refusal(client.CodeUnavailable, "")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	store(t, o, "gro\u0308ße", "first")
	store(t, o, "größe", "second")
	flush(t, o)
	testkit.Equal(t, "contents", n.contents(""), []string{"first", "second"})
}

func TestRepositoriesThatMustWaitHoldUpNoOther(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	answered := make(chan struct{})
	n.answerWith(func(ctx context.Context, p *waystationv1.CodePacket) error {
		switch p.GetRepoId() {
		case "full":
			return refusal(client.CodeResourceExhausted, "")
		case "silent":
			select {
			case <-answered:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	for _, repo := range []string{"full", "silent", "fine"} {
		store(t, o, repo, numbers(3)...)
	}
	result := keepSending(t, o)
	s := awaitStatus(t, o, "the third repository", func(s *outbox.Status) bool { return s.Waiting == 6 && s.Repos[0].Reason != "" })
	testkit.Equal(t, "status", []any{s.Sending, s.Problem, s.Repos[0].Repo, s.Repos[0].Waiting, s.Repos[0].Reason}, []any{true, "", "full", int64(3), "RESOURCE_EXHAUSTED "})
	store(t, o, "fine", "3")
	awaitStatus(t, o, "a later packet", func(s *outbox.Status) bool { return s.Waiting == 6 })
	testkit.Equal(t, "the third repository", n.contents("fine"), numbers(4))

	n.answerWith(nil)
	close(answered)
	testkit.NoError(t, result())
	testkit.Equal(t, "the others", slices.Concat(n.contents("full"), n.contents("silent")), slices.Concat(numbers(3), numbers(3)))
}

func TestARefusedPacketBlocksItsRepositoryUntilItIsRetriedOrDropped(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.answerWith(func(_ context.Context, p *waystationv1.CodePacket) error {
		return map[string]error{"1": refusal(client.CodeInvalidArgument, "content"), "3": refusal(client.CodeFenced, "producer")}[string(p.GetContent())]
	})
	o := newOutbox(t, n.addr)
	store(t, o, "r", numbers(5)...)
	flush(t, o)
	store(t, o, "other", "0")
	flush(t, o)
	testkit.Equal(t, "sent", [][]string{n.contents("r"), n.contents("other")}, [][]string{{"0"}, {"0"}})
	var aside []string
	for _, p := range testkit.Must(o.Status()).SetAside {
		aside = append(aside, fmt.Sprint(p.Number, " ", p.Repo, " ", p.Reason))
	}
	const behind = " r waits behind a refused packet"
	testkit.Equal(t, "set aside", aside, []string{"2 r blocks its repository: INVALID_ARGUMENT content", "3" + behind, "4" + behind, "5" + behind})

	testkit.Equal(t, "a wrong number is refused", testkit.ErrorOf(o.Drop([]int64{2, 1})) != nil, true)
	testkit.Equal(t, "dropped", testkit.Must(o.Drop(nil)), 1)
	store(t, o, "r", "5")
	flush(t, o)
	testkit.Equal(t, "sent up to the next refusal", n.contents("r"), []string{"0", "2"})

	n.answerWith(nil)
	testkit.Equal(t, "retried", testkit.Must(o.Retry([]int64{4, 4})), 1)
	testkit.NoError(t, o.Serve(t.Context(), dial))
	testkit.Equal(t, "sent", n.contents("r"), []string{"0", "2", "3", "4", "5"})
	testkit.Equal(t, "still set aside", o.HasSetAside(), false)
}

func TestTheSenderEndsWhileOnlyTheUserCanUnblockARepository(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.answerWith(func(context.Context, *waystationv1.CodePacket) error {
		return refusal(client.CodeInvalidArgument, "content")
	})
	o := newOutbox(t, n.addr)
	store(t, o, "r", numbers(2)...)
	testkit.NoError(t, o.Serve(t.Context(), dial))
	testkit.Equal(t, "set aside", len(testkit.Must(o.Status()).SetAside), 2)
}

func TestIDConflictIsSetAsideUnlessTheFirstWins(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.answerWith(func(_ context.Context, p *waystationv1.CodePacket) error {
		if p.GetPacketId() == "taken" && !p.GetFirstWins() {
			return refusal(client.CodeInvalidArgument, "id_conflict")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	for _, firstWins := range []bool{true, false} {
		testkit.NoError(t, storePackets(o, outbox.Packet{Packet: client.Packet{RepoID: "r", PacketID: "taken", FirstWins: firstWins, Content: fmt.Append(nil, firstWins)}}))
	}
	flush(t, o)
	testkit.Equal(t, "sent", n.contents("r"), []string{"true"})
	testkit.Equal(t, "set aside", len(testkit.Must(o.Status()).SetAside), 1)
}

func TestNoPacketOvertakesThoseThatWereSetAsideForLackOfAccess(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var refusals atomic.Int32 // access is granted as soon as these are used up
	n.answerWith(func(_ context.Context, p *waystationv1.CodePacket) error {
		if p.GetRepoId() == "r" && refusals.Add(-1) >= 0 {
			return refusal(client.CodePermissionDenied, "repo_id")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	for _, contents := range [][]string{{"0", "dropped", "1"}, {"2"}} {
		refusals.Store(1)
		store(t, o, "r", contents...)
		store(t, o, "other", contents...)
		flush(t, o)
	}
	s := testkit.Must(o.Status())
	testkit.Equal(t, "sent", []int{len(n.contents("r")), len(n.contents("other"))}, []int{0, 4})
	testkit.Equal(t, "set aside", []any{len(s.SetAside), s.SetAside[3].Reason}, []any{4, "no access: PERMISSION_DENIED repo_id"})

	testkit.Must(o.Drop([]int64{2}))
	store(t, o, "r", "3")
	flush(t, o)
	testkit.Equal(t, "sent with access", n.contents("r"), numbers(4))
	testkit.Equal(t, "still set aside", o.HasSetAside(), false)
}

func TestPacketsThatLackedAccessAreSentOnceItIsGranted(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var refusals atomic.Int32
	n.answerWith(func(context.Context, *waystationv1.CodePacket) error {
		if refusals.Add(1) <= 3 { // the flush, and the first two tries of the background process
			return refusal(client.CodePermissionDenied, "repo_id")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	store(t, o, "r", numbers(5)...)
	flush(t, o)
	testkit.NoError(t, o.Serve(t.Context(), dial))
	testkit.Equal(t, "sent, still set aside", []any{n.contents("r"), o.HasSetAside()}, []any{numbers(5), false})
}

func TestRetriedPacketsThatLackedAccessAreNoLongerSetAside(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.answerWith(func(context.Context, *waystationv1.CodePacket) error {
		return refusal(client.CodePermissionDenied, "repo_id")
	})
	o := newOutbox(t, n.addr)
	store(t, o, "r", numbers(5)...)
	flush(t, o)
	n.answerWith(nil)
	store(t, o, "r", "later")
	testkit.Equal(t, "retried, dropped", []int{testkit.Must(o.Retry([]int64{1, 2, 4})), testkit.Must(o.Drop(nil))}, []int{3, 2})
	flush(t, o)
	testkit.Equal(t, "sent", n.contents("r"), []string{"0", "1", "3", "later"})
}

func TestOrderHoldsWhileAccessComesAndGoesAndOthersRetry(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var calls atomic.Int32
	n.answerWith(func(context.Context, *waystationv1.CodePacket) error {
		if calls.Add(1)%2 == 0 {
			return refusal(client.CodePermissionDenied, "repo_id")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	for i := range 30 {
		store(t, o, "r", fmt.Sprint(2*i), fmt.Sprint(2*i+1))
		var others sync.WaitGroup
		for range 2 {
			others.Go(func() { flush(t, o) })
			others.Go(func() { testkit.Must(o.Retry(nil)) })
		}
		others.Wait()
	}
	n.answerWith(nil)
	flush(t, o)
	testkit.Equal(t, "sent", n.contents("r"), numbers(60))
}

// The sender keeps running, because another repository must wait.
func TestPacketsThatLackedAccessAreSentInOrderOnceTheyHaveIt(t *testing.T) {
	for name, prompt := range map[string]func(*testing.T, *outbox.Outbox){
		"retry": func(t *testing.T, o *outbox.Outbox) {
			testkit.Equal(t, "retried", testkit.Must(o.Retry([]int64{21})), 1)
		},
		"flush": func(t *testing.T, o *outbox.Outbox) { keepSending(t, o) },
		"a later packet": func(t *testing.T, o *outbox.Outbox) {
			store(t, o, "r", "last")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			var granted atomic.Bool
			n.answerWith(func(_ context.Context, p *waystationv1.CodePacket) error {
				switch {
				case p.GetRepoId() == "full":
					return refusal(client.CodeResourceExhausted, "")
				case !granted.Load():
					return refusal(client.CodePermissionDenied, "repo_id")
				}
				return nil
			})
			o := newOutbox(t, n.addr)
			store(t, o, "full", "0")
			store(t, o, "r", numbers(20)...)
			keepSending(t, o)
			awaitStatus(t, o, "the refusals", func(s *outbox.Status) bool { return len(s.SetAside) == 20 })
			granted.Store(true)
			prompt(t, o)
			awaitStatus(t, o, "the receipts", func(s *outbox.Status) bool { return s.Waiting == 1 && len(s.SetAside) == 0 })
			testkit.Equal(t, "sent", n.contents("r")[:20], numbers(20))
		})
	}
}

func TestPacketsWaitWhileTheSettingsAreAtFault(t *testing.T) {
	for code, field := range map[string]string{
		client.CodeUnauthenticated: "", client.CodePermissionDenied: "", client.CodeNotFound: "namespace", client.CodeInvalidArgument: "namespace",
	} {
		t.Run(code, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			n.answerWith(func(context.Context, *waystationv1.CodePacket) error { return refusal(code, field) })
			o := newOutbox(t, n.addr)
			store(t, o, "r", numbers(2)...)
			keepSending(t, o)
			s := awaitStatus(t, o, "the reason", func(s *outbox.Status) bool { return s.Problem != "" })
			testkit.Equal(t, "status", []any{s.Problem, s.Unreachable, s.Waiting, len(s.SetAside)}, []any{code + " " + field, false, int64(2), 0})
			n.answerWith(nil)
			flush(t, o)
			testkit.Equal(t, "sent", n.contents("r"), numbers(2))
		})
	}
}

// The outbox must delay these packets, because an older node would accept them but ignore their new fields.
func TestNewFieldsWaitUntilAllNodesKnowThem(t *testing.T) {
	for name, p := range map[string]client.Packet{
		"unordered":     {RepoID: "r", Unordered: true},
		"id by content": {RepoID: "r", IDByContent: true},
		"id window":     {RepoID: "r", PacketID: "id", IDWindow: time.Minute},
		"forget idle":   {RepoID: "r", ForgetIdle: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			n.level.Store(18)
			o := newOutbox(t, n.addr)
			store(t, o, "r", "before")
			testkit.NoError(t, storePackets(o, outbox.Packet{Packet: p}))
			keepSending(t, o)
			awaitStatus(t, o, "the reason", func(s *outbox.Status) bool {
				return s.Waiting == 0 || strings.Contains(s.Repos[0].Reason, "update all nodes")
			})
			testkit.Equal(t, "sent to the older node", n.contents("r"), []string{"before"})
			n.level.Store(19)
			flush(t, o)
			testkit.Equal(t, "sent after the update", n.contents("r"), []string{"before", ""})
		})
	}
}

func TestARunningSenderFollowsANewAddress(t *testing.T) {
	t.Parallel()
	n, o := startNode(t), newOutbox(t, "")
	store(t, o, "r", "0")
	result := keepSending(t, o)
	awaitStatus(t, o, "the reason", func(s *outbox.Status) bool { return s.Unreachable && s.Problem == "nobody answers" })
	configure(o.Dir, func(s *outbox.Settings) { s.Addr = n.addr })
	testkit.NoError(t, result())
	testkit.Equal(t, "sent", n.contents("r"), numbers(1))
}

func TestSenderEndsWhenStoppedOrItsFolderIsGone(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, "")
	store(t, o, "r", "0")
	result := keepSending(t, o)
	awaitStatus(t, o, "the sender", func(s *outbox.Status) bool { return s.Sending })
	testkit.NoError(t, o.Stop(t.Context()))
	testkit.IsError(t, "after Stop", result(), outbox.ErrStopped)

	testkit.NoError(t, os.Remove(o.Dir+"/sender.json"))
	result = keepSending(t, o)
	awaitStatus(t, o, "the sender", func(s *outbox.Status) bool { return s.Unreachable })
	testkit.NoError(t, os.Rename(o.Dir, o.Dir+"-old"))
	if err := result(); err == nil || strings.Contains(err.Error(), "deadline") {
		t.Errorf("without its folder: %v", err)
	}
}

func TestContentThatIsTooLargeCanBeLeftOut(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.answerWith(func(_ context.Context, p *waystationv1.CodePacket) error {
		if len(p.GetContent()) > 5 {
			return refusal(client.CodeInvalidArgument, "content")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	for _, content := range []string{"too large", "small"} {
		p := client.Packet{RepoID: "r", Content: []byte(content), Metadata: map[string]string{"format": "diff", "ref": "main"}}
		testkit.NoError(t, storePackets(o, outbox.Packet{Packet: p, IfTooLarge: map[string]string{"format": "none"}}))
	}
	flush(t, o)
	var got []string
	for _, p := range n.stored("r") {
		got = append(got, fmt.Sprintf("%q %v %v %d", p.GetContent(), p.GetMetadata(), p.ContentCrc32C != nil, len(p.ProtoReflect().GetUnknown())))
	}
	testkit.Equal(t, "packets", got, []string{`"" map[format:none ref:main] false 0`, `"small" map[format:diff ref:main] true 0`})
}

// The node plays a link on which the large packet needs two minutes. It reports a timeout at once if the call's limit is shorter.
func TestLargePacketPassesASlowLink(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.answerWith(func(ctx context.Context, p *waystationv1.CodePacket) error {
		if end, _ := ctx.Deadline(); len(p.GetContent()) > 1000 && time.Until(end) < 2*time.Minute {
			return status.Error(codes.DeadlineExceeded, "too slow")
		}
		return nil
	})
	o := newOutbox(t, n.addr)
	store(t, o, "r", strings.Repeat("x", 600_000), "small")
	ctx, cancel := context.WithCancel(t.Context()) // a deadline would shorten the calls' limits
	defer cancel()
	defer time.AfterFunc(time.Minute, cancel).Stop()
	testkit.NoError(t, o.Flush(ctx, dial))
	testkit.Equal(t, "packets", len(n.stored("r")), 2)
}
