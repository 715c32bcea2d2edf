// Package conformance tests that all clients behave alike. Each script lists a node's messages and the required
// reactions of a client. [Run] plays the scripts against a driver, which is a small program that wraps one client.
// README.md describes the scripts and the drivers. The package is for this repository's tests, and may change.
package conformance

import (
	"bufio"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

//go:embed scripts
var scripts embed.FS

const (
	// patience is the timeout of one script. Only a failing script reaches it.
	patience = 90 * time.Second
	// silence is how long the step `expect nothing` waits for events. On a busy machine the step may miss a late event, but a correct client still passes.
	silence = 300 * time.Millisecond
	// scriptsAtOnce is more than the number of cores, because scripts mostly wait.
	scriptsAtOnce = 6
)

// Driver describes the program that wraps the client under test.
type Driver struct {
	// Command starts the program. Run appends the nodes' addresses, and a producer name if the script has one.
	Command []string
	// If GRPC is true, the driver gets the nodes' gRPC addresses instead of their HTTP addresses.
	GRPC bool
}

// Run plays every script as a subtest. Each subtest starts new nodes and a new driver process.
func Run(t *testing.T, d Driver) {
	files, err := scripts.ReadDir("scripts")
	if err != nil {
		t.Fatal(err)
	}
	var group errgroup.Group
	group.SetLimit(scriptsAtOnce)
	for _, file := range files {
		group.Go(func() error {
			t.Run(file.Name(), func(t *testing.T) { play(t, d, "scripts/"+file.Name()) })
			return nil
		})
	}
	_ = group.Wait()
}

// player holds the state of one script while the script runs.
type player struct {
	driver  Driver
	events  *eventLog
	cluster *cluster

	process *exec.Cmd
	stdin   io.WriteCloser
	exited  chan struct{} // closed once the driver has ended and all of its events are logged
	working bool
}

func play(t *testing.T, d Driver, path string) {
	text, err := scripts.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	p := &player{driver: d, events: newEventLog()}
	p.cluster = startCluster(t, p.events)
	defer func() {
		cancel()
		if p.exited != nil {
			<-p.exited
		}
	}()
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		p.events.note(line)
		if err := p.step(ctx, line); err != nil {
			t.Fatalf("%s:%d: %s: %v\n%s", path, i+1, line, err, p.events)
		}
	}
	if err := p.finish(ctx); err != nil {
		t.Fatalf("%s, at its end: %v\n%s", path, err, p.events)
	}
}

func (p *player) step(ctx context.Context, line string) error {
	verb, rest, _ := strings.Cut(line, " ")
	switch {
	case verb == "http:" && p.driver.GRPC, verb == "grpc:" && !p.driver.GRPC:
		return nil
	case verb == "http:", verb == "grpc:":
		return p.step(ctx, rest)
	case verb == "start":
		return p.start(ctx, parseWords(rest))
	case verb == "node":
		return p.cluster.step(rest)
	case line == "expect nothing":
		time.Sleep(silence)
		return p.events.unexpected()
	case verb == "wait":
		d, err := time.ParseDuration(rest)
		time.Sleep(d)
		return err
	case verb == "expect":
		p.working = p.working && rest != "stopped"
		return p.events.await(ctx, parseWords(rest))
	case verb == "allow":
		p.events.allow(parseWords(rest))
		return nil
	case p.process == nil:
		return errors.New("the script must start the client first")
	case line == "client sigterm":
		p.working = false
		return p.process.Process.Signal(syscall.SIGTERM)
	case line == "client freezes", line == "client thaws":
		return freeze(p.process.Process, rest == "freezes")
	case line == "client exit":
		return p.stdin.Close()
	case verb == "client":
		p.working = p.working || strings.HasPrefix(rest, "work")
		_, err := fmt.Fprintln(p.stdin, rest)
		return err
	}
	return errors.New("unknown step")
}

// start runs the driver. Each line of its standard output is an event.
func (p *player) start(ctx context.Context, options words) error {
	args := append(slices.Clone(p.driver.Command), p.cluster.addresses(options.number("addresses", 1), p.driver.GRPC))
	if producer := options.value("producer"); producer != "" {
		args = append(args, producer)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WAYSTATION_") })
	cmd.Env = append(cmd.Env, "NODE_EXTRA_CA_CERTS=") // Node.js would parse the certificates at each start
	cmd.Stderr, cmd.WaitDelay = p.events, time.Second
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	p.process, p.stdin, p.exited = cmd, stdin, make(chan struct{})
	go func() {
		defer close(p.exited)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			p.events.add("%s", lines.Text())
		}
		_ = cmd.Wait() // the exit code is logged as an event below
		p.events.add("exited code=%d", cmd.ProcessState.ExitCode())
	}()
	return nil
}

// finish stops the driver normally, and checks that the script has expected or allowed every event.
func (p *player) finish(ctx context.Context) error {
	steps := []string{"client exit", "expect exited code=0"}
	if p.working {
		steps = append([]string{"allow close", "client sigterm", "expect stopped"}, steps...)
	}
	for _, line := range steps {
		p.events.note(line)
		if err := p.step(ctx, line); err != nil && !errors.Is(err, os.ErrClosed) {
			return fmt.Errorf("%s: %w", line, err)
		}
	}
	return p.events.unexpected()
}
