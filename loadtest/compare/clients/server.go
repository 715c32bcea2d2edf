package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/freeport"
)

// server holds a server's processes, its temporary folder and its loopback addresses.
type server struct {
	dir       string
	addresses []string
	log       *os.File
	processes []*exec.Cmd
}

func newServer(ports int) (s *server, err error) {
	s = &server{addresses: make([]string, ports)}
	for i := range s.addresses {
		if s.addresses[i], err = freeport.Addr(); err != nil {
			return nil, fmt.Errorf("find port: %w", err)
		}
	}
	if s.dir, err = os.MkdirTemp("", "waystation-compare-"); err != nil {
		return nil, fmt.Errorf("make folder: %w", err)
	}
	if s.log, err = os.Create(filepath.Join(s.dir, "output")); err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	return s, nil
}

// start starts a process with additional environment variables.
func (s *server) start(env []string, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(environment(), env...), s.log, s.log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start server: %w", err)
	}
	s.processes = append(s.processes, cmd)
	return nil
}

// await retries a function until it succeeds. If ctx ends first, the error has the processes' output.
func (s *server) await(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if !cadence.Sleep(ctx, 50*time.Millisecond) {
			output, _ := os.ReadFile(s.log.Name())
			return fmt.Errorf("wait for the server: %w\n%s", err, output)
		}
	}
}

// stop ends the processes, the newest first, and removes the folder.
func (s *server) stop() error {
	for i := len(s.processes) - 1; i >= 0; i-- {
		_ = s.processes[i].Process.Signal(syscall.SIGTERM)
		_ = s.processes[i].Wait() // the error only says that a signal ended the process
	}
	return errors.Join(s.log.Close(), os.RemoveAll(s.dir))
}
