//go:build unix

package cli

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

// nodeProgram is a node that the command line runs in this process.
type nodeProgram struct {
	*local.Endpoints
	log    testkit.Buffer
	exit   chan int
	signal context.CancelFunc
}

// runNodeProgram starts a node on free ports. It returns once the node serves or has exited. If stderr is nil, the node writes to its log.
func runNodeProgram(t *testing.T, dir string, stderr io.Writer, flags ...string) *nodeProgram {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	n, ended := &nodeProgram{exit: make(chan int, 1), signal: cancel}, make(chan struct{})
	if stderr == nil {
		stderr = &n.log
	}
	args := strings.Fields("--listen 127.0.0.1:0 --http 127.0.0.1:0 --gossip 127.0.0.1:0 --peer 127.0.0.1:0 --partitions 1 --disk-reserve 0 --memory-limit 2GiB --name a --join none")
	if len(flags) > 0 {
		args = append(args[:len(args)-4], flags...)
	}
	go func() {
		defer close(ended)
		n.exit <- Main(ctx, command.Streams{Out: io.Discard, Err: stderr, Getenv: variables(t, nil)}, append(args, "--data-dir", dir))
	}()
	t.Cleanup(func() { cancel(); <-ended })
	until(t, "the node's start", func() bool {
		n.Endpoints, _ = local.ReadEndpoints(dir)
		return n.Endpoints != nil || len(n.exit) > 0
	})
	return n
}

func (n *nodeProgram) wantFailure(t *testing.T, parts ...string) {
	t.Helper()
	until(t, "the node's exit", func() bool { return len(n.exit) > 0 })
	testkit.Equal(t, "exit code", <-n.exit, exitFailure)
	for _, part := range parts {
		if !strings.Contains(n.log.String(), part) {
			t.Fatalf("the log lacks %q: %s", part, n.log.String())
		}
	}
}

func (n *nodeProgram) stop(t *testing.T) {
	t.Helper()
	n.signal()
	until(t, "the node's exit", func() bool { return len(n.exit) > 0 })
	testkit.Equal(t, "exit code", <-n.exit, exitOK)
}

func removeAll(t *testing.T, pattern string) {
	for _, name := range testkit.Must(filepath.Glob(pattern)) {
		testkit.NoError(t, os.RemoveAll(name))
	}
}

func TestNodeStopsWhenItsFilesAreLost(t *testing.T) {
	restoreHeapLimit(t)
	for name, lose := range map[string]func(dir string){
		"the log's segments": func(dir string) { removeAll(t, dir+"/log/0*") },
		"the state":          func(dir string) { removeAll(t, dir+"/state") },
		"the folder is replaced by a copy": func(dir string) {
			testkit.NoError(t, os.Rename(dir, dir+"-unmounted"))
			testkit.NoError(t, os.CopyFS(dir, os.DirFS(dir+"-unmounted")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			n := runNodeProgram(t, dir, nil)
			lose(dir)
			n.wantFailure(t, "was removed or replaced while the node ran", "--replace")
		})
	}
}

func TestReplaceMendsANodeWhoseLogIsLost(t *testing.T) {
	restoreHeapLimit(t)
	first, second := t.TempDir(), t.TempDir()
	a := runNodeProgram(t, first, nil)
	asB := []string{"--name", "b", "--join", a.Addresses.Gossip}
	b := runNodeProgram(t, second, nil, asB...)
	mustRun(t, "", "status", "--addr", a.Addresses.GRPC, "--wait", "50s", "--safe-to-update")
	b.stop(t)
	removeAll(t, second+"/log/*")
	runNodeProgram(t, second, nil, asB...).wantFailure(t, "the files of `log` are gone", "--replace")

	runNodeProgram(t, second, nil, "--name", "a", "--join", a.Addresses.Gossip, "--replace").wantFailure(t, "node a is running")
	runNodeProgram(t, second, nil, asB...).wantFailure(t, "the files of `log` are gone") // the refusal has left the folder as it was

	mended := runNodeProgram(t, second, nil, append(asB, "--replace")...)
	if mended.Endpoints == nil {
		t.Fatal(mended.log.String())
	}
	nodes := cli(t, "", "nodes", "--addr", a.Addresses.GRPC).out
	testkit.Prints(t, "the old and the new id", "false true", strings.Contains(nodes, b.NodeID), strings.Contains(nodes, mended.NodeID))
	testkit.Equal(t, "copies of the old state", len(testkit.Must(filepath.Glob(second+"/before-recovery-*/state"))), 1)
}

func TestReplaceMendsANodeWhoseTablesAreDamaged(t *testing.T) {
	restoreHeapLimit(t)
	second := t.TempDir()
	a := runNodeProgram(t, t.TempDir(), nil)
	asB := []string{"--name", "b", "--join", a.Addresses.Gossip}
	b := runNodeProgram(t, second, nil, asB...)
	mustRun(t, "", "status", "--addr", a.Addresses.GRPC, "--wait", "50s", "--safe-to-update")
	b.stop(t)
	for _, table := range testkit.Must(filepath.Glob(second + "/state/*.sst")) {
		data := testkit.Must(os.ReadFile(table))
		data[10] ^= 1 // in the first block of records, so that the database still opens
		testkit.NoError(t, os.WriteFile(table, data, 0o600))
	}
	runNodeProgram(t, second, nil, asB...).wantFailure(t, "open meta", "--replace")
	if mended := runNodeProgram(t, second, nil, append(asB, "--replace")...); mended.Endpoints == nil {
		t.Fatal(mended.log.String())
	}
}

func TestNodeServesAndStopsWhileNothingReadsItsLog(t *testing.T) {
	restoreHeapLimit(t)
	reader, stderr := io.Pipe()
	defer reader.Close()
	n := runNodeProgram(t, t.TempDir(), stderr)
	mustRun(t, "x", "send", "--addr", n.Addresses.GRPC, "--repo", "r")
	n.stop(t)
}

func TestRootKeepsTheOwnerOfADataFolder(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can make files for another user")
	}
	const service = 54321
	eachFile := func(dir string, visit func(path string) error) {
		testkit.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { return visit(path) }))
	}
	wantOwned := func(dir string) {
		eachFile(dir, func(path string) error {
			if uid := testkit.Must(os.Lstat(path)).Sys().(*syscall.Stat_t).Uid; uid != service {
				return fmt.Errorf("%s belongs to user %d", path, uid)
			}
			return nil
		})
	}
	cfg, backup, home := testConfig(t), filepath.Join(t.TempDir(), "backup"), t.TempDir()
	e, stop := serve(t, cfg)
	mustRun(t, "", "backup", "--addr", e.Addresses.GRPC, backup)
	stop()
	for _, dir := range []string{cfg.DataDir, home} {
		eachFile(dir, func(path string) error { return os.Chown(path, service, service) })
	}

	testkit.Equal(t, "the plan's exit code", cli(t, "", "recover", "--data-dir", cfg.DataDir).code, exitFailure)
	wantOwned(cfg.DataDir)
	mustRun(t, "", "recover", "--data-dir", cfg.DataDir, "--accept-loss")
	wantOwned(cfg.DataDir)
	mustRun(t, "", "restore", backup, "--data-dir", filepath.Join(home, "new", "data"))
	wantOwned(home)
}
