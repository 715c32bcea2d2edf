// Package broker runs NATS JetStream servers, each as a process of its own with a
// configuration file as a user would write it.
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

// Argument is the first one of this program when it is to be a server; the second is
// the configuration file.
const Argument = "nats-server"

// Version of the server.
const Version = server.VERSION

// Serve is a server, until alive ends: with the program that started it.
func Serve(file string, alive io.Reader) error {
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	// An interrupt reaches this process, too, but is for the one that started it.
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

// process is a server as seen from outside.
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

// stopTimeout is how long a server may take to end by itself.
const stopTimeout = 2 * time.Minute

// stop ends the server, and says what went wrong with it.
func (p *process) stop() error {
	_ = p.stdin.Close()
	late := time.AfterFunc(stopTimeout, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	if err := p.cmd.Wait(); err != nil {
		return errors.Join(fmt.Errorf("server ended: %w", err), errors.New(p.stderr.String()))
	}
	return nil
}
