package server_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

// sourceFile returns about 12 KB of source code. Each n yields different content.
func sourceFile(n int) string {
	var b strings.Builder
	for i := range 150 {
		fmt.Fprintf(&b, "func step%d_%d(ctx context.Context) error {\n\treturn run(ctx, %d, limit*%d)\n}\n\n", n, i, i*n, i%7)
	}
	return b.String()
}

func (n *node) publishSource(repo string, files int) (bytes int) {
	n.t.Helper()
	for i := range files {
		n.publish(repo, sourceFile(i))
		bytes += len(sourceFile(i))
	}
	return bytes
}

func (n *node) number(series string) int {
	n.t.Helper()
	return int(testkit.Must(strconv.ParseFloat(n.metric(series), 64)))
}

const savedBytes = "waystation_compression_saved_bytes_total"

// wantSource uses the generated gRPC client to receive and settle the first files that publishSource has sent.
func (n *node) wantSource(group string, files int) {
	n.t.Helper()
	next := 0
	await(n.t, "all files", func() bool {
		for _, d := range n.pullNow(group) {
			content := d.GetPacket().GetContent()
			testkit.Equal(n.t, "content", string(content), sourceFile(next))
			testkit.Equal(n.t, "checksum", d.GetPacket().GetContentCrc32C(), crc32.Checksum(content, crc32.MakeTable(crc32.Castagnoli)))
			testkit.Must(n.rpc.Settle(n.t.Context(), &waystationv1.SettleRequest{Group: group, Settlements: []*waystationv1.Settlement{done(d)}}))
			next++
		}
		return next >= files
	})
}

func folderBytes(t *testing.T, dir string) (bytes int) {
	t.Helper()
	testkit.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			bytes += int(testkit.Must(e.Info()).Size())
		}
		return err
	}))
	return bytes
}

func TestCodeTakesLessThanHalfAndComesBackUnchanged(t *testing.T) {
	t.Parallel()
	const files = 40
	dir := dataDir(t)
	n := start(t, dir)
	sent := n.publishSource("acme/api", files)
	if log := n.number("waystation_storage_log_bytes"); log > sent/2 {
		t.Errorf("the log has %d bytes for %d", log, sent)
	}
	n.wantSource("log", files)
	n.stop()

	n = start(t, dir)
	n.publishSource("acme/api", files)
	saved := filepath.Join(t.TempDir(), "backup")
	n.backup(saved)
	if size := folderBytes(t, saved); size > sent/2 {
		t.Errorf("the backup has %d bytes for %d", size, sent)
	}
	n.stop()

	dir = dataDir(t)
	testkit.Must(backup.Restore(t.Context(), saved, backup.RestoreOptions{DataDir: dir, Node: "test", Logger: slog.New(slog.DiscardHandler)}))
	n = start(t, dir)
	n.wantSource("log", files)
	n.agree(t, 1)
}

func TestCompressedPacketIsReadAndRedrivenAsSent(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	n.publishSource("acme/api", 1)
	var page struct{ Packets []struct{ Content []byte } }
	n.read("/v1/repos/acme/api/packets?from=1", &page)
	testkit.Equal(t, "read", string(page.Packets[0].Content), sourceFile(0))
	d := n.take("ci", 1, "")[0]
	testkit.Equal(t, "pulled", string(d.Content), sourceFile(0))
	testkit.Equal(t, "settled", d.settle(n, "ci", "dead", nil), http.StatusOK)
	n.must("POST /v1/groups/ci/dead/redrive", `{}`, nil)
	n.wantSource("ci", 1)
	testkit.Equal(t, "compressed", n.number(savedBytes) > 0, true)
}

func TestBacklogLimitCountsTheOriginalBytes(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t), func(c *config.Config) { c.Limits.ContentBytes, c.Seed.BacklogBytes = 64*config.KiB, config.MiB })
	file := strings.Repeat(sourceFile(1), 5)
	for range int(config.MiB) / (len(file) + 64) {
		n.publish("acme/api", file)
	}
	testkit.Equal(t, "status", n.http("POST", "/v1/repos/acme/api/packets", file, nil), http.StatusTooManyRequests)
}

// The sender compresses packets, and the node changes their repository name or id. The node must store the changed packets.
func TestPacketsThatASenderPackedAreRenamedAndErased(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	secret := newSecret()
	content := []byte(inCode(secret))
	sent := []*waystationv1.CodePacket{
		{RepoId: "acme/api", Content: content},
		{RepoId: "acme/cafe\u0301", Content: content},
		{RepoId: "acme/jobs", Content: content, Unordered: true, IdByContent: true},
	}
	frame, packed := wire.PackFrame(nil, testkit.Must(proto.Marshal(&waystationv1.PublishStreamRequest{Packets: sent})))
	testkit.Equal(t, "packed", packed, true)
	request := new(waystationv1.PublishStreamRequest)
	request.ProtoReflect().SetUnknown(frame)
	ctx, endStream := context.WithCancel(t.Context())
	defer endStream()
	stream := testkit.Must(n.rpc.PublishStream(ctx))
	testkit.NoError(t, stream.Send(request))
	for answered := 0; answered < len(sent); {
		for _, r := range testkit.Must(stream.Recv()).GetResults() {
			testkit.Equal(t, "refusal", r.GetError().GetMessage(), "")
			answered++
		}
	}
	stored := map[string]string{}
	for _, d := range n.take("ci", len(sent), "") {
		testkit.Equal(t, "content", d.Content, content)
		stored[d.RepoID] = d.Sequence
	}
	testkit.Equal(t, "renamed", stored["acme/caf\u00e9"], "1")
	testkit.Equal(t, "the secret is stored", len(filesWith(n.dir, secret)) > 0, true)
	for repo, sequence := range stored {
		if code, out := n.eraseCommand(repo, sequence, "--sequence", "--wait", "2m"); code != 0 {
			t.Fatal(out)
		}
	}
	testkit.Equal(t, "files with the secret", len(filesWith(n.dir, secret)), 0)
}

func TestNothingIsCompressedIfTurnedOff(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	n := start(t, dir)
	n.publishSource("acme/api", 2)
	testkit.Equal(t, "compressed by default", n.number(savedBytes) > 0, true)
	n.stop()

	n = start(t, dir, func(c *config.Config) { c.Compression = "never" })
	n.publish("acme/api", sourceFile(2))
	testkit.Equal(t, "saved with never", n.number(savedBytes), 0)
	n.wantSource("ci", 3)
}

// An earlier version restores only backups in its own format. So backups must keep that format until the cluster is upgraded.
func TestEarlierVersionsCanRestoreOnlyBackupsFromBeforeTheUpgrade(t *testing.T) {
	t.Parallel()
	dir := dataDir(t)
	startWith(t, dir, server.Hooks{FeatureLevel: feature.Oldest}).stop()
	n := start(t, dir)
	formats := func() (list []uint32) {
		for group := range uint32(2) { // raft group 0 is meta, and raft group 1 is a partition
			testkit.NoError(t, n.export(t.Context(), group, func(r *waystationv1.ExportGroupResponse) error {
				if head := r.GetHead(); head != nil {
					list = append(list, head.GetFormat())
				}
				return nil
			}))
		}
		return list
	}
	testkit.Equal(t, "before", formats(), []uint32{21, 21})
	testkit.Must(n.rpc.UpgradeCluster(t.Context(), &waystationv1.UpgradeClusterRequest{}))
	testkit.Equal(t, "after", formats(), []uint32{22, 22})
}

// Packets are stored compressed. Their kind, metadata and cost must still apply, also to a group that is created after them.
func TestGroupsSeeTheFieldsOfCompressedPackets(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t), func(c *config.Config) { c.Compression = "always" })
	n.must("POST /v1/groups", `{"name":"budget","budget":100,"order_policy":"skip"}`, nil)
	n.must("POST /v1/groups", `{"name":"early","kinds":["push"],"newest_by":"meta:branch"}`, nil)
	for i, x := range []struct{ kind, branch string }{{"push", "main"}, {"push", "main"}, {"tag", "v1"}, {"push", "fix"}} {
		testkit.Must(n.rpc.Publish(t.Context(), &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{
			RepoId: "acme/api", PacketId: fmt.Sprint("p", i+1), Kind: x.kind, Metadata: map[string]string{"branch": x.branch},
			Cost: uint32(1 + i%2*1000), Content: []byte(sourceFile(i + 1)),
		}}))
	}
	testkit.Equal(t, "compressed", n.number(savedBytes) > 0, true)
	n.must("POST /v1/groups", `{"name":"late","kinds":["tag"]}`, nil)
	for group, want := range map[string][]string{"early": {"p2", "p4"}, "late": {"p3"}, "budget": {"p1", "p3"}} {
		var got []string
		await(t, "the packets of "+group, func() bool {
			for _, d := range n.pullNow(group) {
				got = append(got, d.GetPacket().GetPacketId())
				testkit.Must(n.rpc.Settle(t.Context(), &waystationv1.SettleRequest{Group: group, Settlements: []*waystationv1.Settlement{done(d)}}))
			}
			return len(got) >= len(want)
		})
		testkit.Equal(t, group, got, want)
	}
}
