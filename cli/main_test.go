package cli

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/nodetest"
	nodeserve "github.com/waystation/waystation/node/serve"
)

// childFlag makes the test binary act as a worker's command, which appends its input to the file in the next argument.
const childFlag = "-as-command"

// childCommand makes the test binary run Main, with one argument per line of the variable.
const childCommand = "WAYSTATION_TEST_COMMAND"

// AsProgram is the variable that makes the test binary the program, with its own arguments.
const AsProgram = "TEST_AS_PROGRAM"

// childFailsOnOutput makes that child's node stop if it cannot write its banner. A real process drops the banner instead.
const childFailsOnOutput = "TEST_FAILS_ON_OUTPUT"

// program has the same parts as in package node/program, which these tests cannot import.
var program = Program{Serve: nodeserve.Command(integrations.Served()), Integrations: integrations.Commands()}

var Main, commands, dispatch = program.Main, program.commands, program.dispatch

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == childFlag {
		os.Exit(child(os.Args[2]))
	}
	// The test binary was started by an example, as an outbox's sending process, or as a Git hook.
	if os.Getenv(AsProgram) != "" || len(os.Args) > 1 && (os.Args[1] == "outbox" || os.Args[1] == "git") {
		os.Exit(Main(context.Background(), command.OSStreams(), os.Args[1:]))
	}
	if args := os.Getenv(childCommand); args != "" {
		_ = os.Unsetenv(childCommand) // its own children must not run Main
		streams := command.OSStreams()
		streams.OfProcess = os.Getenv(childFailsOnOutput) == ""
		os.Exit(Main(context.Background(), streams, strings.Split(args, "\n")))
	}
	home := testkit.Must(os.MkdirTemp("", "home")) // use a temporary home folder, because nodes register themselves in it
	for _, name := range homeVariables {
		_ = os.Setenv(name, home)
	}
	_ = flag.Set("test.parallel", "10") // raise the default, because most tests only wait for a node's timers
	code := testkit.RunTests(m)
	_ = os.RemoveAll(home)
	os.Exit(code)
}

// commandInput is the content and environment that a command received.
type commandInput struct {
	Content string
	Env     map[string]string
}

// child exits with 65, or any other code, if the content asks for it.
func child(path string) int {
	content, err := io.ReadAll(os.Stdin)
	if err != nil {
		return 70
	}
	s := commandInput{Content: string(content), Env: make(map[string]string)}
	for _, v := range os.Environ() {
		if k, v, _ := strings.Cut(v, "="); strings.HasPrefix(k, "WAYSTATION_") || k == "PATH" || k == "LD_PRELOAD" {
			s.Env[k] = v
		}
	}
	line, err := json.Marshal(s)
	if err != nil {
		return 70
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return 70
	}
	defer f.Close()
	if _, err := f.Write(append(line, '\n')); err != nil {
		return 70
	}
	code := 0
	if _, err := fmt.Sscanf(s.Content, "exit %d", &code); err == nil {
		fmt.Fprintf(os.Stderr, "because it says so\n")
	}
	return code
}

// heapLimit is shared by the nodes of all parallel tests.
const heapLimit = 2 << 30

// restoreHeapLimit undoes the effect of --memory-limit on this process when the test ends.
func restoreHeapLimit(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	t.Cleanup(func() { debug.SetMemoryLimit(before) })
}

// testConfig returns the settings of a node that runs alone, on free ports and in a new folder.
func testConfig(t *testing.T) config.Config {
	cfg := config.Default()
	cfg.MemoryLimit = 512 * config.MiB // a large node clears up to 1 GiB of the shared heap at each start
	cfg.Listen, cfg.HTTP, cfg.Gossip, cfg.Peer = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.Name, cfg.Join, cfg.DataDir, cfg.Partitions, cfg.Limits.DiskReserve = "test", "none", filepath.Join(t.TempDir(), "data"), 2, 0
	return cfg
}

// quickConfig returns a test node's settings with a back-off of 50 ms, so that retries happen before --exit-when-empty ends a worker.
func quickConfig(t *testing.T) config.Config {
	cfg := testConfig(t)
	cfg.Seed.BackoffBase, cfg.Seed.BackoffMax = 50*time.Millisecond, 50*time.Millisecond
	return cfg
}

// nodeOfTest maps a test's name to the address of the node that startNode started for the test.
var nodeOfTest sync.Map

// startNode makes the test parallel, and runs a node. The commands of the test and of its subtests get the
// node's address in WAYSTATION_ADDR.
func startNode(t *testing.T, changes ...func(*config.Config)) *local.Endpoints {
	t.Helper()
	t.Parallel()
	cfg := quickConfig(t)
	for _, change := range changes {
		change(&cfg)
	}
	e, _ := serve(t, cfg)
	nodeOfTest.Store(t.Name(), e.Addresses.GRPC)
	t.Cleanup(func() { nodeOfTest.Delete(t.Name()) })
	return e
}

// startLocalNode runs a node for a test that changes process-wide state, and so cannot be parallel. It changes to a
// temporary working directory and uses the default data folder, so that commands find the node without an address.
func startLocalNode(t *testing.T) *local.Endpoints {
	t.Helper()
	isolate(t)
	t.Chdir(t.TempDir())
	cfg := quickConfig(t)
	cfg.DataDir = config.Default().DataDir
	e, _ := serve(t, cfg)
	return e
}

// serveFolder runs a node on an existing data folder.
func serveFolder(t *testing.T, dir, name string) *local.Endpoints {
	t.Helper()
	cfg := testConfig(t)
	cfg.DataDir, cfg.Name = dir, name
	e, _ := serve(t, cfg)
	return e
}

var homeVariables = []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"}

// isolate hides the other nodes on this machine from a test.
func isolate(t *testing.T) {
	t.Helper()
	home := t.TempDir()
	for _, name := range homeVariables {
		t.Setenv(name, home)
	}
}

// serve runs a node until the test ends, or stop is called.
func serve(t *testing.T, cfg config.Config) (e *local.Endpoints, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- nodetest.Run(ctx, cfg, io.Discard, slog.New(slog.DiscardHandler), nodetest.Hooks{Integrations: integrations.Served(), HeapLimit: heapLimit})
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	t.Cleanup(stop)
	until(t, "the node's start", func() bool {
		e, _ = local.ReadEndpoints(cfg.DataDir)
		return e != nil || len(ended) > 0
	})
	if e == nil {
		t.Fatal("the node does not start")
	}
	return e, stop
}

// unusedAddr returns an address on which nothing listens, and that no other test will take.
func unusedAddr(t *testing.T) string {
	t.Helper()
	return testkit.Must(freeport.Addr())
}

// commandResult is how a command ended.
type commandResult struct {
	code     int
	out, err string
}

func (r commandResult) lines() []string {
	return strings.Split(strings.TrimSuffix(r.out, "\n"), "\n")
}

// cli runs a command line.
func cli(t *testing.T, stdin string, args ...string) commandResult {
	t.Helper()
	return cliEnv(t, stdin, nil, args...)
}

func cliEnv(t *testing.T, stdin string, env map[string]string, args ...string) commandResult {
	t.Helper()
	var out, errs testkit.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	code := Main(ctx, command.Streams{In: strings.NewReader(stdin), Out: &out, Err: &errs, Getenv: variables(t, env)}, args)
	return commandResult{code, out.String(), errs.String()}
}

// variables returns a command's environment, which contains the given variables and the address of the test's node.
func variables(t *testing.T, env map[string]string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		value, ok := env[name]
		test, _, _ := strings.Cut(t.Name(), "/")
		if addr, started := nodeOfTest.Load(test); started && !ok && name == option.AddrVariable {
			return addr.(string), true
		}
		return value, ok
	}
}

// mustRun runs a command line, and ends the test if it fails.
func mustRun(t *testing.T, stdin string, args ...string) {
	t.Helper()
	if r := cli(t, stdin, args...); r.code != exitOK {
		t.Fatalf("%v: %+v", args, r)
	}
}

// runningCommand is a command that runs concurrently with the test.
type runningCommand struct {
	out, errs testkit.Buffer
	stop      func() commandResult // cancels the command, and waits for its end
}

func startCommand(t *testing.T, args ...string) *runningCommand {
	ctx, cancel := context.WithCancel(t.Context())
	c, ended := &runningCommand{}, make(chan int, 1)
	go func() {
		ended <- Main(ctx, command.Streams{In: strings.NewReader(""), Out: &c.out, Err: &c.errs, Getenv: variables(t, nil)}, args)
	}()
	c.stop = sync.OnceValue(func() commandResult {
		cancel()
		code := <-ended
		return commandResult{code, c.out.String(), c.errs.String()}
	})
	t.Cleanup(func() { c.stop() })
	return c
}

// await waits until the command has printed text.
func (c *runningCommand) await(t *testing.T, text string) {
	t.Helper()
	until(t, text, func() bool { return strings.Contains(c.out.String()+c.errs.String(), text) })
}

// dialed returns a client that is closed when the test ends.
func dialed(t *testing.T, addr string) *client.Client {
	t.Helper()
	c := testkit.Must(client.Dial(t.Context(), addr))
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
