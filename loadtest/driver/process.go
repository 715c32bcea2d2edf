// Package driver runs the Python and the TypeScript client for the load test. Each client runs in a small program, driver.py or
// driver.mjs, which uses only the client's public API. Each process is either a Sender or a Worker. It only reports events, and the load
// test checks them. The two sides exchange lines of JSON over standard input and output: see the type message.
//
// A process reads its addresses, key and TLS settings from the WAYSTATION environment variables. It exits when its standard input closes.
package driver

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/clientenv"
	"github.com/waystation/waystation/loadtest/options"
)

// Program says how to start a client's driver.
type Program struct {
	Client  options.Client
	Command []string
	// Env holds environment variables, as NAME=value, that override the inherited variables.
	Env []string
	// Log receives the processes' standard error. It must be safe for concurrent use.
	Log io.Writer
}

// Install installs a client in the checkout, unless it is up to date, and returns its driver. The
// error is clientenv.ErrMissing if the machine lacks the interpreter.
func Install(ctx context.Context, c options.Client) (*Program, error) {
	find, file := clientenv.Python, "driver.py"
	if c == options.TypeScript {
		find, file = clientenv.TypeScript, "driver.mjs"
	}
	env, err := find(ctx)
	if err == nil {
		err = env.Install(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("--client %s: %w", c, err)
	}
	return &Program{Client: c, Command: []string{env.Interpreter, filepath.Join(env.Root, "loadtest", "driver", file)}}, nil
}

// message is one line, in either direction. A process says "ready" when it has loaded the client, and
// the first message to it selects its role.
//
//	role    to the process        from the process
//	sender  send(SendOptions)
//	        publish(Ref, packet)  receipt(Ref, Sequence, Duplicate or Error)
//	worker  work(WorkOptions)     delivery(Ref, packet, Sequence, Token)
//	        handled(Ref)          settled(Repo, Sequence, Token, Error)
//	        stop                  (it drains and exits)
type message struct {
	Op string `json:"op"`
	// Ref pairs an answer with its request.
	Ref  uint64       `json:"ref"`
	Send *SendOptions `json:"send,omitempty"`
	Work *WorkOptions `json:"work,omitempty"`

	Repo     string            `json:"repo,omitempty"`
	ID       string            `json:"id,omitempty"`
	Content  []byte            `json:"content,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`

	Sequence  uint64        `json:"sequence,omitempty"`
	Token     uint64        `json:"token,omitempty"`
	Attempt   uint32        `json:"attempt,omitempty"`
	Duplicate bool          `json:"duplicate,omitempty"`
	Error     *client.Error `json:"error,omitempty"`
}

func (m *message) err() error {
	if m.Error == nil {
		return nil
	}
	return m.Error
}

type process struct {
	name   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout *json.Decoder
}

const (
	startTimeout = time.Minute
	// exitTimeout is how long a process may take to exit after it was asked to stop.
	exitTimeout = 30 * time.Second
)

// start starts a process and waits until it is ready. The caller must call receive or close.
func (p *Program) start(ctx context.Context, role string) (*process, error) {
	cmd := exec.Command(p.Command[0], p.Command[1:]...) //nolint:gosec // a program of this checkout
	cmd.Env, cmd.Stderr = append(os.Environ(), p.Env...), p.Log
	proc := &process{name: fmt.Sprintf("the %s %s", p.Client, role), cmd: cmd}
	stdin, err1 := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		return nil, fmt.Errorf("start %s: %w", proc.name, err)
	}
	proc.stdin, proc.stdout = stdin, json.NewDecoder(bufio.NewReaderSize(stdout, 64<<10))
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, proc.kill)()
	var ready message
	if err := proc.stdout.Decode(&ready); err != nil {
		proc.kill()
		return nil, fmt.Errorf("start %s: %w", proc.name, errors.Join(context.Cause(ctx), cmd.Wait()))
	}
	return proc, nil
}

// receive passes each message to the callback until the process exits. It returns nil for exit code 0.
func (p *process) receive(handle func(*message) error) error {
	for {
		var m message
		err := p.stdout.Decode(&m)
		if err == nil {
			err = handle(&m)
		}
		if errors.Is(err, io.EOF) {
			return p.wait(nil)
		}
		if err != nil {
			p.kill()
			return p.wait(err)
		}
	}
}

func (p *process) wait(cause error) error {
	if err := errors.Join(cause, p.cmd.Wait()); err != nil {
		return fmt.Errorf("%s failed: %w", p.name, err)
	}
	return nil
}

func (p *process) kill() { _ = p.cmd.Process.Kill() }
