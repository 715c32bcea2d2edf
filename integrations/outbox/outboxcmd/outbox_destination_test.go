package outboxcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestSenderWarnsWhenItsKeyFileBecomesUnusable(t *testing.T) {
	dir := t.TempDir()
	keyFile, log := filepath.Join(dir, "key"), testkit.Must(os.Create(filepath.Join(dir, "log")))
	defer log.Close()
	testkit.NoError(t, os.WriteFile(keyFile, []byte(apikey.New()), 0o600))
	box := testkit.Must(outbox.Configure(filepath.Join(dir, "outbox"), func(*outbox.Settings, bool) error { return nil }))
	dialer := &outboxDialer{streams: command.Streams{Err: log}, outbox: box}
	defer dialer.close()
	conn := testkit.Must(dialer.dial(t.Context(), outbox.Destination{Addr: fakenode.Start(t).Addr, KeyFile: keyFile}))
	defer conn.Close()

	testkit.NoError(t, os.WriteFile(keyFile, []byte("null"), 0o600))
	testkit.Until(t, time.Minute, 10*time.Millisecond, "a warning", func() bool {
		_, _ = waystationv1.NewWaystationClient(conn).DescribeCluster(t.Context(), &waystationv1.DescribeClusterRequest{})
		return strings.Contains(string(testkit.Must(os.ReadFile(log.Name()))), "the previous key stays in use")
	})
}
