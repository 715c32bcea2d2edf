package mirror

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/client/clienttest"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/nodetest"
)

func TestSameClusterIsRefused(t *testing.T) {
	_, err := New(Config{SourceID: "a", TargetID: "a"})
	testkit.Equal(t, "refused", err != nil, true)
}

func TestPacketKeepsEveryField(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		m := &Mirror{cfg: Config{SourceID: "src", TargetID: "dst"}}
		d := &client.Delivery{
			RepoID: "a/b", PacketID: "id", Priority: client.PriorityLow, Content: []byte("x"), ContentEncoding: client.EncodingZstd,
			Metadata: map[string]string{"k": "v", Route: "far"}, Kind: "diff", Traceparent: "trace", CreatedAt: time.Unix(5, 0), ExpiresAt: time.Now().Add(time.Hour),
			Origin: "far/7", Root: "/3",
		}
		p, err := m.targetPacket(t.Context(), d, "far")
		testkit.NoError(t, err)
		testkit.Equal(t, "packet", p, &client.Packet{
			RepoID: "a/b", PacketID: "id", Priority: client.PriorityLow, Content: []byte("x"), ContentEncoding: client.EncodingZstd,
			Metadata: map[string]string{"k": "v", "waystation-route": "far,src"}, Kind: "diff", Traceparent: "trace", CreatedAt: time.Unix(5, 0), TimeToLive: time.Hour,
			Origin: "far/7", Root: "src/3", FirstWins: true,
		})
		testkit.Equal(t, "route of the delivery", d.Metadata[Route], "far")
		time.Sleep(time.Hour - time.Microsecond)
		_, err = m.targetPacket(t.Context(), d, "")
		testkit.IsError(t, "less than a millisecond left, which the client refuses", err, errExpired)
		time.Sleep(time.Microsecond)
		_, err = m.targetPacket(t.Context(), d, "")
		testkit.IsError(t, "no time left, which the target would take for no limit", err, errExpired)
	})
}

func TestReceiptsAreCountedAndWarnedOf(t *testing.T) {
	source := clienttest.New(t).Client(t)
	for _, c := range []struct {
		sequence uint64
		receipt  client.Receipt
		want     Stats
		warnings int
	}{
		{1, client.Receipt{Sequence: 1}, Stats{Forwarded: 2}, 0},
		{1<<40 + 1, client.Receipt{Sequence: 1}, Stats{Forwarded: 2}, 0},
		{5, client.Receipt{Sequence: 2}, Stats{Forwarded: 2}, 0},
		{2, client.Receipt{Sequence: 1}, Stats{Forwarded: 2, Incomplete: 2}, 1},
		{2, client.Receipt{Sequence: 1, Duplicate: true}, Stats{Forwarded: 2, Duplicates: 2}, 0},
	} {
		var log strings.Builder
		m := &Mirror{cfg: Config{Source: source, Group: "m", Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		for range 2 {
			m.countReceipt(t.Context(), &client.Delivery{Sequence: c.sequence}, &c.receipt)
		}
		testkit.Equal(t, fmt.Sprint(c), m.Stats(), c.want)
		testkit.Equal(t, fmt.Sprint(c, ": warnings"), strings.Count(log.String(), "WARN"), c.warnings)
		testkit.Equal(t, "a timeout makes a dead letter", client.IsDead(m.settlementError(&client.Delivery{}, context.DeadlineExceeded)), false)
	}
}

func TestBatches(t *testing.T) {
	target, _, stop := serve(t, t.TempDir(), nodetest.Hooks{})
	cfg := Config{Source: clienttest.New(t).Client(t), Group: "m", Target: target, SourceID: "src", TargetID: "dst", Logger: quiet}
	// A letter for each packet: forwarded, skipped, expired, refused.
	for letters, want := range map[string]Stats{
		"ss": {Skipped: 2}, "sfsfs": {Forwarded: 2, Skipped: 3}, "fsef": {Forwarded: 1, Skipped: 1}, "e": {},
		"sfsrsf": {Forwarded: 1, Skipped: 2, Refused: 1}, "re": {Refused: 1},
	} {
		var batch []*client.Delivery
		for i, letter := range letters {
			d := &client.Delivery{RepoID: "acme/" + letters, Sequence: uint64(i + 1), Content: []byte("x"), Metadata: map[string]string{Route: "dst2"}}
			switch letter {
			case 's':
				d.Metadata[Route] = "a,dst,b"
			case 'e':
				d.ExpiresAt = time.Unix(1, 0)
			case 'r':
				d.PacketID = strings.Repeat("x", 5000)
			}
			batch = append(batch, d)
		}
		if strings.Index(letters, "f") > 0 {
			want.Incomplete = 1
		}
		m := &Mirror{cfg: cfg}
		done, err := m.handle(t.Context(), batch)
		testkit.Equal(t, letters, m.Stats(), want)
		testkit.Equal(t, letters+": done", done, int(want.Forwarded+want.Skipped))
		testkit.Equal(t, letters+": failed", err != nil, done < len(batch))
		testkit.Equal(t, letters+": dead", client.IsDead(err), want.Refused > 0)
	}
	m := &Mirror{cfg: cfg}
	for repo, want := range map[string]string{"acme/api": "mirror/src/7", "acme/a\nb": "mirror/src/7", "acme/cafe\u0301": "mirror/src/7/bc850cff50bd61bb"} {
		id, err := m.generatedID(t.Context(), &client.Delivery{RepoID: repo, Sequence: 7})
		testkit.NoError(t, err)
		testkit.Equal(t, "id in "+repo, id, want)
	}
	stop()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := m.targetPacket(ctx, &client.Delivery{RepoID: "acme/the\u0301"}, "")
	testkit.Equal(t, "an id is made without the target's answer", err == nil, false)
}

func TestRunForwardsInOrderAndStopsAtARefusal(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		ctx, source, target := t.Context(), clienttest.New(t).Client(t), clienttest.New(t).Client(t)
		_, err := source.CreateGroup(ctx, "mirror", client.GroupSettings{OrderPolicy: new("block")})
		testkit.NoError(t, err)
		full := map[string]string{Route: strings.Repeat("x", 16<<10-len(Route))} // no room for another cluster
		_, err = source.PublishBatch(ctx, []*client.Packet{{RepoID: "r"}, {RepoID: "r", PacketID: "own"}, {RepoID: "r", Metadata: full}, {RepoID: "r"}})
		testkit.NoError(t, err)

		var log strings.Builder
		m, err := New(Config{
			Source: source, Target: target, SourceID: "src", TargetID: "dst", Group: "mirror",
			Options: []client.WorkOption{client.WithExitWhenEmpty(5 * time.Second)}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		testkit.NoError(t, err)
		testkit.NoError(t, m.Run(ctx))
		var stored []string
		for p, err := range target.AllPackets(ctx, "r", 0) {
			testkit.NoError(t, err)
			stored = append(stored, p.PacketID+" from "+p.Metadata[Route])
		}
		testkit.Equal(t, "stored", stored, []string{"mirror/src/1 from src", "own from src"})
		testkit.Equal(t, "stats", m.Stats(), Stats{Forwarded: 2, Refused: 1})
		testkit.Equal(t, log.String(), strings.Contains(log.String(), "level=ERROR") && strings.Contains(log.String(), "repository=r sequence=3 error="), true)
	})
}

// Clusters mirror to each other in loops, and each starts with one packet. No cluster may end with two copies of a packet.
func TestNoPacketReturns(t *testing.T) {
	for name, c := range map[string]struct {
		mirrors      string // the mirrors to run, in order; "A" means cluster "a" after a restore has changed its id
		skipMirrored bool
		want         map[byte]string
	}{
		"pair":     {"ab ba ab", false, map[byte]string{'a': "ab", 'b': "ba"}},
		"ring":     {"ab bc ca ab bc ca", false, map[byte]string{'a': "acb", 'b': "bac", 'c': "cba"}},
		"mesh":     {"ab bc ca ba cb ac", true, map[byte]string{'a': "acb", 'b': "bac", 'c': "cba"}},
		"restored": {"ab bA Ab", true, map[byte]string{'a': "ab", 'b': "ba"}},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			ctx, clusters := t.Context(), map[byte]*client.Client{}
			for id := range c.want {
				clusters[id] = clienttest.New(t).Client(t)
				_, err := clusters[id].CreateGroup(ctx, "keeps-all", client.GroupSettings{})
				testkit.NoError(t, err)
				_, err = clusters[id].PublishBatch(ctx, []*client.Packet{{RepoID: "r", Content: []byte{id}}})
				testkit.NoError(t, err)
			}
			for ids := range strings.FieldsSeq(c.mirrors) {
				pair := strings.ToLower(ids)
				m, err := New(Config{
					Source: clusters[pair[0]], Target: clusters[pair[1]], SourceID: ids[:1], TargetID: ids[1:], Group: pair,
					SkipMirrored: c.skipMirrored, Options: []client.WorkOption{client.WithRepos("*"), client.WithExitWhenEmpty(5 * time.Second)}, Logger: quiet,
				})
				testkit.NoError(t, err)
				testkit.NoError(t, m.Run(ctx))
			}
			for id, want := range c.want {
				var stored []byte
				for p, err := range clusters[id].AllPackets(ctx, "r", 0) {
					testkit.NoError(t, err)
					stored = append(stored, p.Content...)
				}
				testkit.Equal(t, name+": packets in "+string(id), string(stored), want)
			}
		})
	}
}

func TestWarningsNameThePacket(t *testing.T) {
	var log strings.Builder
	m := &Mirror{cfg: Config{Source: clienttest.New(t).Client(t), Group: "m", Logger: slog.New(slog.NewTextHandler(&log, nil))}}
	m.countReceipt(t.Context(), &client.Delivery{RepoID: "r", Sequence: 5}, &client.Receipt{Sequence: 1})
	testkit.Equal(t, log.String(), strings.Contains(log.String(), "repository=r first_forwarded=5\n"), true)
}

// The source forgets the packet id after the dedup window. The target still remembers the id, because no worker settles its packet.
func TestEachPacketWithARepeatedIDIsForwarded(t *testing.T) {
	for _, unordered := range []bool{false, true} {
		testkit.Bubble(t, func(t *testing.T) {
			source, target := serveInMemory(t, time.Minute), serveInMemory(t, time.Minute)
			m := testkit.Must(New(Config{
				Source: source, Target: target, SourceID: "src", TargetID: "dst", Group: "mirror", Options: []client.WorkOption{client.WithRepos("*"), client.WithMaxPackets(1)}, Logger: quiet,
			}))
			var repo, stored string
			for _, text := range []string{"a", "a", "b"} {
				repo = testkit.Must(source.Publish(t.Context(), &client.Packet{RepoID: "r", PacketID: "nightly", Content: []byte(text), Unordered: unordered})).RepoID
				testkit.NoError(t, m.Run(t.Context()))
				time.Sleep(3 * time.Minute)
			}
			for p, err := range target.AllPackets(t.Context(), repo, 0) {
				testkit.NoError(t, err)
				stored += fmt.Sprintf("%s=%s ", p.PacketID, p.Content)
			}
			testkit.Equal(t, "stored, stats", []any{stored, m.Stats()}, []any{"nightly=a nightly=a nightly=b ", Stats{Forwarded: 3}})
		})
	}
}

func TestPacketWhoseIDBelongsToATimerOfTheTargetGetsANewID(t *testing.T) {
	target, _, _ := serve(t, t.TempDir(), nodetest.Hooks{})
	testkit.Must(target.Publish(t.Context(), &client.Packet{RepoID: "r", PacketID: "id", Content: []byte("timer"), TimerIn: time.Hour}))
	var log strings.Builder
	m := &Mirror{cfg: Config{Target: target, SourceID: "src", TargetID: "dst", Logger: slog.New(slog.NewTextHandler(&log, nil))}}
	for range 2 {
		testkit.Must(m.handle(t.Context(), []*client.Delivery{{RepoID: "r", Sequence: 1, PacketID: "id", Content: []byte("packet")}}))
	}
	var ids []string
	for p, err := range target.AllPackets(t.Context(), "r", 0) {
		testkit.NoError(t, err)
		ids = append(ids, p.PacketID)
	}
	testkit.Equal(t, "ids", ids, []string{"mirror/src/1"})
	testkit.Equal(t, log.String(), strings.Contains(log.String(), "repository=r sequence=1 packet_id=id new_id=mirror/src/1\n"), true)
}

func TestForwardedBatchIsDoneAsAWhole(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		m := &Mirror{cfg: Config{Target: clienttest.New(t).Client(t), SourceID: "src", TargetID: "dst", Logger: quiet}}
		done, err := m.handle(t.Context(), []*client.Delivery{{RepoID: "r", Sequence: 1}, {RepoID: "r", Sequence: 2}})
		testkit.NoError(t, err)
		testkit.Equal(t, "done, and stats", []any{done, m.Stats()}, []any{2, Stats{Forwarded: 2}})
	})
}

func TestPacketsBehindSkippedOnesAreLoggedUnderTheirOwnSequence(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var log strings.Builder
		source, target := clienttest.New(t).Client(t), clienttest.New(t).Client(t)
		m := &Mirror{cfg: Config{Source: source, Group: "m", Target: target, SourceID: "src", TargetID: "dst", Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		fromTarget := map[string]string{Route: "far,dst"}
		done, err := m.handle(t.Context(), []*client.Delivery{
			{RepoID: "r", Sequence: 3, Metadata: fromTarget},
			{RepoID: "r", Sequence: 4},
			{RepoID: "r", Sequence: 5, Metadata: fromTarget},
			{RepoID: "r", Sequence: 6},
			{RepoID: "r", Sequence: 7, PacketID: strings.Repeat("x", 5000)},
		})
		testkit.Equal(t, "done, cause, and stats", []any{done, client.ErrorCode(err), m.Stats()}, []any{4, client.CodeInvalidArgument, Stats{Forwarded: 2, Skipped: 2, Refused: 1, Incomplete: 1}})
		for _, want := range []string{"first_forwarded=4\n", "repository=r sequence=7 error="} {
			testkit.Equal(t, log.String(), strings.Contains(log.String(), want), true)
		}
	})
}

func TestOvertakenFirstPacketIsNotMissing(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		source, target := clienttest.New(t).Client(t), clienttest.New(t).Client(t)
		testkit.Must(source.Publish(t.Context(), &client.Packet{RepoID: "r", Priority: client.PriorityLow}))
		testkit.Must(source.Publish(t.Context(), &client.Packet{RepoID: "r", Priority: client.PriorityHigh}))
		m := testkit.Must(New(Config{
			Source: source, Target: target, SourceID: "src", TargetID: "dst", Group: "mirror", Options: []client.WorkOption{client.WithRepos("*"), client.WithMaxPackets(2)}, Logger: quiet,
		}))
		testkit.NoError(t, m.Run(t.Context()))
		testkit.Equal(t, "stats", m.Stats(), Stats{Forwarded: 2})
	})
}

func TestBatchIsReturnedWhenAPacketExpiresDuringAnOutage(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		target := clienttest.New(t)
		m := &Mirror{cfg: Config{Target: target.Client(t), SourceID: "src", TargetID: "dst", Logger: quiet}}
		testkit.NoError(t, target.Close())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		done, err := m.handle(ctx, []*client.Delivery{{RepoID: "r", Sequence: 1}, {RepoID: "r", Sequence: 2, ExpiresAt: time.Now().Add(5 * time.Second)}})
		testkit.Equal(t, "done", done, 0)
		testkit.IsError(t, "settlement", err, errExpired)
	})
}

func TestInvalidKeyOfTheTargetCountsNoAttempt(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		source, m := clienttest.New(t).Client(t), &Mirror{}
		testkit.Must(source.CreateGroup(t.Context(), "m", client.GroupSettings{MaxAttempts: new(1)}))
		testkit.Must(source.Publish(t.Context(), &client.Packet{RepoID: "r"}))
		testkit.NoError(t, source.Work(t.Context(), "m", func(_ context.Context, d *client.Delivery) error {
			return m.settlementError(d, &client.Error{Code: client.CodeUnauthenticated})
		}, client.WithMaxPackets(1)))
		testkit.Equal(t, "state", testkit.Must(source.Result(t.Context(), "r", 1, "m")).State, client.ResultPending)
	})
}
