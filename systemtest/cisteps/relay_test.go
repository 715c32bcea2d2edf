//go:build unix

package cisteps

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
	"github.com/waystation/waystation/systemtest/production"
)

// cluster is shared by all tests.
var cluster *production.Cluster

// TestMain lets the jobs run the test binary as the waystation program.
func TestMain(m *testing.M) {
	production.RunIfNode()
	if filepath.Base(os.Args[0]) == "waystation" {
		program.Main()
	}
	_ = flag.Set("test.parallel", "4") // raise the default, because jobs often wait for the cluster
	dir := testkit.Must(os.MkdirTemp("", "waystation-cisteps-"))
	cluster = testkit.Must(production.Start(context.Background(), dir, "--partitions", "1"))
	os.Exit(testkit.RunTests(m, cluster.Stop, func() { os.RemoveAll(dir) }))
}

// relay is a test's namespace, which contains a group named "review".
type relay struct {
	t         *testing.T
	dir       string
	admin     production.User
	variables map[string]string // the environment variables that the guide requires for a job
}

func newRelay(t *testing.T) *relay {
	t.Helper()
	r := &relay{t: t, dir: t.TempDir(), admin: testkit.Must(cluster.NewTeam(t.Context()))}
	r.run("group create review --max-attempts 1 --order-policy skip")
	r.variables = map[string]string{
		"WAYSTATION_ADDR": r.admin.GRPC, "WAYSTATION_KEY": r.newKey("publish,read"), "WAYSTATION_TLS_CA": read(t, r.admin.CA),
	}
	testkit.NoError(t, os.Mkdir(r.path("bin"), 0o700))
	testkit.NoError(t, os.Symlink(testkit.Must(os.Executable()), r.path("bin/waystation")))
	return r
}

func (r *relay) path(name string) string { return filepath.Join(r.dir, name) }

// run runs a command line, which must succeed, and returns its output.
func (r *relay) run(line string) string {
	r.t.Helper()
	out, err := r.admin.Run(r.t.Context(), strings.Fields(line)...)
	testkit.NoError(r.t, err)
	return out
}

// start runs a command line in the background, until the returned function is called or the test ends.
func (r *relay) start(line string, more ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	args := slices.Concat(strings.Fields(line), r.admin.Flags(), more)
	var running sync.WaitGroup
	running.Go(func() { program.Run(ctx, strings.NewReader(""), io.Discard, io.Discard, args) })
	stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(stop)
	return stop
}

func (r *relay) newKey(permissions string) string {
	return testkit.Must(r.admin.NewKey(r.t.Context(), "--repos", "acme/api", "--allow", permissions)).Key
}

// worker records each packet in its folder, and then runs the script that the test has put there.
type worker struct {
	t    *testing.T
	dir  string
	stop func()
}

func (r *relay) newWorker(group string) *worker {
	w := &worker{t: r.t, dir: r.t.TempDir()}
	w.does("echo looks good")
	write(r.t, filepath.Join(w.dir, "runs"), "")
	w.stop = r.start("work --stream-output --keep-output --group "+group, "--", "sh", "-c",
		`cd "$0" && cat > content && printf %s "$WAYSTATION_METADATA_JSON" > metadata && echo >> runs && . ./script`, w.dir)
	return w
}

func (w *worker) does(script string) { write(w.t, filepath.Join(w.dir, "script"), script+"\n") }

func (w *worker) runs() int { return len(read(w.t, filepath.Join(w.dir, "runs"))) }

func (w *worker) lastPacket() (metadata map[string]string, content string) {
	testkit.NoError(w.t, json.Unmarshal([]byte(read(w.t, filepath.Join(w.dir, "metadata"))), &metadata))
	return metadata, read(w.t, filepath.Join(w.dir, "content"))
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	testkit.NoError(t, err)
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	testkit.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testkit.Until(t, time.Minute, 5*time.Millisecond, what, ok)
}
