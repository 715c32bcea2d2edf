package cli

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/version"
)

func loneNodeFlags(dir string) []string {
	return []string{
		"--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--peer", "127.0.0.1:0",
		"--join", "none", "--partitions", "1",
	}
}

func readUntil(t *testing.T, out *bufio.Reader, want string) {
	t.Helper()
	for {
		line, err := out.ReadString('\n')
		if err != nil {
			t.Fatalf("the output has ended before %q: %v", want, err)
		}
		if strings.Contains(line, want) {
			return
		}
	}
}

func TestSIGHUPEndsNeitherANodeNorACommand(t *testing.T) {
	f, dir := newCertFolder(t), filepath.Join(t.TempDir(), "data")
	node, log := process(t, append(loneNodeFlags(dir), "--tls-cert", f.pem("n1"), "--tls-key", f.pem("n1-key"), "--tls-optional")...)
	readUntil(t, log, version.String())
	cli(t, "", "cert", "node", "n1", "--replace", "--dir", string(f)).says(t, exitOK)
	_ = node.Process.Signal(syscall.SIGHUP)
	readUntil(t, log, "SIGHUP")

	e, err := local.ReadEndpoints(dir)
	if err != nil {
		t.Fatal(err)
	}
	addr := "--addr=" + e.Addresses.GRPC
	worker, worked := process(t, "work", addr, "--group", "g", "--repos", "*", "--", "cat")
	for _, content := range []string{"before", "after"} {
		cli(t, content+"\n", "send", addr, "--repo", "r").says(t, exitOK)
		readUntil(t, worked, content)
		_ = worker.Process.Signal(syscall.SIGHUP)
	}
}

// openTerminal returns both ends of a new pseudo-terminal.
func openTerminal(t *testing.T) (master, terminal *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { master.Close() })
	_ = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0) // if unlocking fails, opening the terminal fails below
	number, _ := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	return master, terminal
}

func TestNodeStopsGracefullyWhenItsTerminalCloses(t *testing.T) {
	master, terminal := openTerminal(t)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP) // catch SIGHUP, so that the node does not ignore it when the tests run under nohup
	defer signal.Stop(signals)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childCommand+"="+strings.Join(loneNodeFlags(t.TempDir()), "\n"))
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = terminal, terminal, terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(time.Minute, func() { _, _ = cmd.Process.Kill(), terminal.Close() }).Stop()
	out := bufio.NewReader(master)
	readUntil(t, out, version.String())
	_ = cmd.Process.Signal(syscall.SIGHUP)
	readUntil(t, out, "SIGHUP")
	master.Close()
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
