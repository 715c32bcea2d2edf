//go:build unix

package cli

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/version"
)

// process runs the test binary as the command line, and returns it with what it
// writes.
func process(t *testing.T, args ...string) (*exec.Cmd, *bufio.Reader) {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(exe)
	cmd.Env = append(os.Environ(), childCommand+"="+strings.Join(args, "\n"))
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stuck := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() {
		stuck.Stop()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd, bufio.NewReader(out)
}

// A real node process exits with 0 on SIGTERM.
func TestNodeEndsWithSIGTERM(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		dir := filepath.Join(t.TempDir(), "data")
		cmd, out := process(t, "--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0",
			"--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--join", "none", "--partitions", "2")
		banner, err := out.ReadString('\n')
		if err != nil || !strings.Contains(banner, version.String()) {
			t.Fatalf("banner: %q, %v", banner, err)
		}
		if err := cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v: %v", s, err)
		}
		if _, err := os.Stat(filepath.Join(dir, local.EndpointsFile)); !os.IsNotExist(err) {
			t.Errorf("%v: endpoints file: %v", s, err)
		}
	}
}

func TestTailFollowEndsWithCtrlC(t *testing.T) {
	e := startNode(t)
	cmd, out := process(t, "tail", "r", "--follow", "--addr", e.Addresses.GRPC)
	if line, err := out.ReadString('\n'); !strings.Contains(line, "waiting for the first packet") {
		t.Fatalf("first line: %q, %v", line, err)
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// A worker that is told to stop lets its command finish. If the command cannot finish, its packet
// goes back to the relay without an attempt counted, and another worker gets it at once.
func TestWorkerFinishesAndEnds(t *testing.T) {
	e := startLocalNode(t)
	for repo, x := range map[string]struct {
		flags  []string
		script string
		signal func(worker, command int)
		told   []string // by the worker, in this order
		state  string   // of the packet; empty: the next worker gets it at once, as its first attempt
	}{
		"finishes": {
			script: `echo started $$; while [ ! -e finishes ]; do sleep 0.05; done`,
			signal: func(worker, _ int) {
				_ = syscall.Kill(worker, syscall.SIGINT)
			},
			told:  []string{"draining"},
			state: "done",
		},
		"second signal": {
			script: `echo started $$; sleep 60`,
			signal: func(worker, _ int) { _ = syscall.Kill(worker, syscall.SIGINT) }, // as often as needed
			told:   []string{"draining", "stopping the running packets", "will be delivered again"},
		},
		"takes too long": {
			flags:  []string{"--drain-timeout", "50ms"},
			script: `trap 'exit 1' TERM; echo started $$; sleep 60 & wait`,
			signal: func(worker, _ int) { _ = syscall.Kill(worker, syscall.SIGTERM) },
			told:   []string{"have 50ms to finish", "will be delivered again"},
		},
		"systemd signals the command first": {
			script: `echo started $$; sleep 60`,
			signal: func(worker, command int) {
				_ = syscall.Kill(-command, syscall.SIGTERM)
				for end := time.Now().Add(10 * time.Second); syscall.Kill(command, 0) == nil && time.Now().Before(end); {
					runtime.Gosched() // until the worker knows that the command has ended
				}
				_ = syscall.Kill(worker, syscall.SIGTERM)
			},
			told: []string{"draining", "will be delivered again"},
		},
		"command rejects its packet": {
			script: `trap 'exit 65' TERM; echo started $$; sleep 60 & wait`,
			signal: func(worker, command int) {
				_ = syscall.Kill(worker, syscall.SIGTERM)
				_ = syscall.Kill(-command, syscall.SIGTERM)
			},
			state: "dead",
		},
	} {
		group := strings.ReplaceAll(repo, " ", "-")
		cli(t, "", "group", "create", group, "--start", "latest").says(t, 0)
		cli(t, "x", "send", "--repo", repo).says(t, 0)
		args := append([]string{"work", "--group", group}, x.flags...)
		cmd, out := process(t, append(args, "--", "sh", "-c", x.script)...)
		var command int
		if _, err := fmt.Fscanf(out, "started %d\n", &command); err != nil {
			t.Fatalf("%s: the command: %v", repo, err)
		}
		x.signal(cmd.Process.Pid, command)
		over := make(chan struct{})
		if repo == "second signal" { // signals soon after the first one count as the same
			go func() {
				again := time.NewTicker(125 * time.Millisecond)
				defer again.Stop()
				for {
					select {
					case <-again.C:
						x.signal(cmd.Process.Pid, command)
					case <-over:
						return
					}
				}
			}()
		}
		for _, want := range x.told {
			if line, err := out.ReadString('\n'); err != nil || !strings.Contains(line, want) {
				t.Errorf("%s: the worker says %q, %v, want %q", repo, line, err, want)
			}
			if want == "stopping the running packets" {
				close(over)
			}
		}
		if repo == "finishes" { // as with `npm run`, which sends the signal that the terminal has sent
			x.signal(cmd.Process.Pid, command)
			if err := os.WriteFile(repo, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s: %v", repo, err)
		}
		if x.state != "" {
			var p struct {
				Groups []struct{ Group, State string }
			}
			get(t, e.Addresses.HTTP, "/v1/repos/"+url.PathEscape(repo)+"/packets/1", &p)
			if i := slices.IndexFunc(p.Groups, func(g struct{ Group, State string }) bool { return g.Group == group }); i < 0 || p.Groups[i].State != x.state {
				t.Errorf("%s: the packet is %+v, want %s", repo, p, x.state)
			}
		} else if attempt := attemptOf(t, e, group); attempt != 1 {
			t.Errorf("%s: the next worker gets it as attempt %d", repo, attempt)
		}
	}
}

// Kubernetes and others set variables that begin with WAYSTATION_, too: one that looks misspelt is a warning.
func TestNodeStartsWithAMisspeltVariable(t *testing.T) {
	t.Setenv("WAYSTATION_DATADIR", "/nowhere")
	t.Setenv("WAYSTATION_JION", "none")
	cmd, out := process(t, "--data-dir", filepath.Join(t.TempDir(), "data"), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0",
		"--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--join", "none", "--partitions", "2")
	var text strings.Builder
	for !strings.Contains(text.String(), "Waystation "+version.String()) {
		line, err := out.ReadString('\n')
		text.WriteString(line)
		if err != nil {
			t.Fatalf("the node ended: %s", &text)
		}
	}
	if !strings.Contains(text.String(), "variable=WAYSTATION_DATADIR did_you_mean=WAYSTATION_DATA_DIR") || !strings.Contains(text.String(), "variable=WAYSTATION_JION") {
		t.Errorf("no warning: %s", &text)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// The same for a request that the service does not answer in time.
func TestForwardGivesBackWhatItCannotFinish(t *testing.T) {
	e := startLocalNode(t)
	got := make(chan struct{}, 1)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // else the server does not notice that the request is canceled
		got <- struct{}{}
		<-r.Context().Done()
	}))
	defer service.Close()
	cli(t, "x", "send", "--repo", "r").says(t, 0)
	cmd, out := process(t, "work", "--group", "ci", "--repos", "*", "--drain-timeout", "50ms", "--forward", service.URL)
	<-got
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	said, _ := io.ReadAll(out)
	if err := cmd.Wait(); err != nil || !strings.Contains(string(said), "draining") {
		t.Errorf("%v: %s", err, said)
	}
	if attempt := attemptOf(t, e, "ci"); attempt != 1 {
		t.Errorf("the next worker gets it as attempt %d", attempt)
	}
}

// A command's children are stopped with it, even if they ignore SIGTERM. Otherwise they would run
// alongside the next worker.
func TestInterruptedCommandLeavesNothingBehind(t *testing.T) {
	startLocalNode(t)
	if err := syscall.Mkfifo("fifo", 0o600); err != nil {
		t.Fatal(err)
	}
	cli(t, "x", "send", "--repo", "r").says(t, 0)
	cmd, _ := process(t, "work", "--group", "ci", "--repos", "*", "--drain-timeout", "10ms", "--", "sh", "-c", `(trap '' TERM; exec sleep 60 >fifo 2>&1) & wait`)
	fifo, err := os.Open("fifo") // once the command's child has it open, too
	if err != nil {
		t.Fatal(err)
	}
	defer fifo.Close()
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := fifo.SetReadDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(fifo); err != nil {
		t.Errorf("the command's child lives: %v", err)
	}
}

// attemptOf pulls a packet for a group, and returns which attempt of it this is.
func attemptOf(t *testing.T, e *local.Endpoints, group string) int {
	t.Helper()
	resp, err := http.Post("http://"+e.Addresses.HTTP+"/v1/groups/"+group+"/pull", "application/json", strings.NewReader(`{"wait_ms":500}`))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var got struct{ Deliveries []struct{ Attempt int } }
	if err := json.NewDecoder(resp.Body).Decode(&got); err != nil || len(got.Deliveries) != 1 {
		t.Fatalf("%s pulls %+v, %v", group, got, err)
	}
	return got.Deliveries[0].Attempt
}
