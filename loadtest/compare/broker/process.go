// Package broker runs NATS JetStream servers, each as a separate process with an ordinary
// configuration file. Start with cluster.go.
package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// Argument is the first argument that makes this program run as a server. The second argument is
// the configuration file.
const Argument = "nats-server"

// Version of the server.
const Version = server.VERSION

// Serve runs a server until alive is closed, which happens when the parent process exits.
func Serve(file string, alive io.Reader) error {
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	// Ctrl-C reaches this process too, but only the parent should act on it.
	opts.NoSigs = true
	signal.Ignore(os.Interrupt)
	s, err := server.NewServer(opts)
	if err != nil {
		return fmt.Errorf("make server: %w", err)
	}
	s.ConfigureLogger()
	s.Start()
	_, _ = io.Copy(io.Discard, alive)
	s.Shutdown()
	return nil
}

// process is a server's child process.
type process struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	stderr bytes.Buffer
}

func start(file string) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find own program: %w", err)
	}
	p := &process{cmd: exec.Command(self, Argument, file)}
	p.cmd.Stderr = &p.stderr
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start server: %w", err)
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start server: %w", err)
	}
	return p, nil
}

// stopTimeout is how long a server may take to exit before it is killed.
const stopTimeout = 2 * time.Minute

// stop stops the server and returns its exit error, if any.
func (p *process) stop() error {
	_ = p.stdin.Close()
	late := time.AfterFunc(stopTimeout, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	if err := p.cmd.Wait(); err != nil {
		return errors.Join(fmt.Errorf("server ended: %w", err), errors.New(p.stderr.String()))
	}
	return nil
}
