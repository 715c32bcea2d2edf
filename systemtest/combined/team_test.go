package combined

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// cluster is shared by all tests.
var cluster *production.Cluster

func TestMain(m *testing.M) {
	production.RunIfNode()
	dir := testkit.Must(os.MkdirTemp("", "waystation-combined-"))
	cluster = testkit.Must(production.Start(context.Background(), dir, "--partitions", "2"))
	os.Exit(testkit.RunTests(m, cluster.Stop, func() { os.RemoveAll(dir) }))
}

// team is a test's namespace, which contains a group named "g".
type team struct {
	*client.Client
	t    *testing.T
	user production.User
}

func newTeam(t *testing.T, groupFlags string) *team {
	x := &team{t: t, user: testkit.Must(cluster.NewTeam(t.Context()))}
	x.Client = testkit.Must(x.user.Dial(t.Context()))
	t.Cleanup(func() { _ = x.Close() })
	x.run("group create g %s", groupFlags)
	return x
}

func (x *team) run(format string, args ...any) string {
	x.t.Helper()
	out, err := x.user.Run(x.t.Context(), strings.Fields(fmt.Sprintf(format, args...))...)
	testkit.NoError(x.t, err)
	return out
}

// push sends a packet of the kind "build" to the repository "r".
func (x *team) push(text string) {
	testkit.Must(x.Publish(x.t.Context(), &client.Packet{RepoID: "r", Kind: "build", Content: []byte(text)}))
}

// work processes n packets of the group "g", and returns their contents. If h is not nil, it is called for each packet.
func (x *team) work(n int, h func(*client.Delivery) error) (contents []string) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	testkit.NoError(x.t, x.Work(ctx, "g", func(_ context.Context, d *client.Delivery) error {
		if contents = append(contents, string(d.Content)); h == nil {
			return nil
		}
		return h(d)
	}, client.WithMaxPackets(n), client.WithConcurrency(1)))
	return contents
}

func reject(*client.Delivery) error { return client.Dead(nil) }

func (x *team) mirrorTo(target *team) {
	x.t.Helper()
	x.run("mirror --group mirror --exit-when-empty --to %s --to-tls-ca %s --to-key-file %s", target.user.GRPC, target.user.CA, target.user.KeyFile)
}
