package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

const (
	// startRetryTimeout is how long a command is tried to be started for a reason that passes, and startAgain how often.
	startRetryTimeout  = 10 * time.Second
	startRetryInterval = 100 * time.Millisecond
)

// startError says that the worker's command cannot be started. That is no fault of a packet: each would fail, and be a dead
// letter in the end.
type startError struct {
	command string
	err     error
}

func (e *startError) Error() string {
	hint := ""
	if errors.Is(e.err, syscall.ENOEXEC) {
		hint = ": a script begins with the name of its interpreter, as in #!/bin/sh; a program must be built for this machine"
	} else if _, err := exec.LookPath(e.command); err == nil && errors.Is(e.err, fs.ErrNotExist) {
		hint = ": the file exists, but the interpreter or loader that it names does not"
	}
	return fmt.Sprintf("%s cannot be started: %v%s", printable(e.command), e.err, hint)
}

func (e *startError) Unwrap() error { return e.err }

// failsForEveryPacket says whether a command could not be started for a reason that the next packet meets too. Only a packet with
// too much metadata for an environment is at fault itself.
func failsForEveryPacket(err error) bool {
	return !errors.Is(err, syscall.E2BIG) && !errors.Is(err, context.Canceled)
}

// transientStartError says whether a command may start in a moment: its program is just being replaced, or the machine lacks
// memory, processes or files.
func transientStartError(err error) bool {
	for _, passing := range []error{syscall.ETXTBSY, syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, passing) {
			return true
		}
	}
	return false
}

// runWithStartRetry runs a command that is made anew for each try, until it was started or there is no hope of that.
func runWithStartRetry(ctx context.Context, command func() *exec.Cmd) (*exec.Cmd, error) {
	for began := time.Now(); ; {
		cmd := command()
		err := cmd.Run()
		if cmd.Process != nil || !transientStartError(err) || time.Since(began) > startRetryTimeout {
			return cmd, err
		}
		timer := time.NewTimer(startRetryInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return cmd, context.Canceled
		}
	}
}

// checkCommand finds before the first packet what would have each one fail.
func checkCommand(name string) error {
	path, err := exec.LookPath(name)
	if err != nil || runtime.GOOS == "windows" {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil // a program may be run by who may not read it
	}
	defer f.Close()
	first, _ := bufio.NewReaderSize(f, 256).ReadSlice('\n') // as much as Linux reads of it
	interpreter, script := strings.CutPrefix(strings.TrimSuffix(string(first), "\n"), "#!")
	if !script {
		return nil
	}
	if strings.HasSuffix(interpreter, "\r") {
		return fmt.Errorf("%s has Windows line endings, so its interpreter is not found: save it with Unix line endings", printable(name))
	}
	words := strings.Fields(interpreter)
	if len(words) == 0 {
		return nil
	}
	_, err = os.Stat(words[0])
	program := words[0]
	if named := envProgram(words); err == nil && named != "" {
		program = named
		_, err = exec.LookPath(named)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%s names the interpreter %s, which does not exist: install it, or correct the first line", printable(name), printable(program))
	}
	return nil
}

// envProgram is the program that a first line such as #!/usr/bin/env python3 has looked up; empty: there is none, or env
// may look elsewhere than this process.
func envProgram(words []string) string {
	if filepath.Base(words[0]) != "env" || len(words) == 1 {
		return ""
	}
	program := words[1]
	if program == "-S" && len(words) > 2 {
		program = words[2]
	}
	if strings.HasPrefix(program, "-") || strings.Contains(program, "=") {
		return ""
	}
	return program
}
