package work

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/work/checkout"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/command"
)

// commandRunner runs a command for each packet.
type commandRunner struct {
	workerControl
	streams   command.Streams
	namespace string
	group     string
	argv      []string
	waitDelay time.Duration      // see killAfter
	worktree  *checkout.Worktree // nil without --checkout

	outputOptions
	timeout   time.Duration // 0: none
	laterExit int           // 0: none
	holdGroup bool
}

// errTimedOut ends the context of a command that exceeds --timeout.
var errTimedOut = errors.New("timed out")

// handle runs the command on one packet. The exit code decides the settlement: 0 means done, 65 makes the packet a dead letter, and any other
// code causes a retry. No attempt is counted in three cases: the command exits with the code of --later-exit; it cannot be started; or it
// fails during the worker's shutdown, which may have interrupted it. A command that cannot be started also stops the worker.
func (r *commandRunner) handle(lease context.Context, d *client.Delivery) error {
	env, err := r.environment(d)
	if err != nil {
		return client.Dead(err)
	}
	var state stateFile
	if d.Stateful() {
		if state, err = newStateFile(d); err != nil {
			return client.Uncharged(fmt.Errorf("write %s: %w: set TMPDIR to a writable folder", stateFileVariable, err))
		}
		defer state.remove()
		env = append(env, stateFileVariable+"="+state.path)
	}
	reportPath, stdout, stderr := newReportPath(), r.newOutput(d, r.streams.Out), &stderrBuffer{}
	cmd, err := r.run(lease, d, append(env, "WAYSTATION_REPORT="+reportPath), stdout.writer, stderr)
	report, reportErr := takeReport(reportPath)
	if reportErr != nil {
		fmt.Fprintf(r.streams.Err, "waystation: %s: WAYSTATION_REPORT: %v\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence), reportErr)
	}
	if report.cost != nil {
		d.SetCost(*report.cost)
	}
	switch {
	case err == nil && d.Stateful():
		return errors.Join(state.attachTo(d), stdout.attachTo(d))
	case err == nil:
		return stdout.attachTo(d)
	case errors.Is(err, errTimedOut):
		return errors.New(strings.TrimSuffix(fmt.Sprintf("%v after %v (--timeout), and was stopped: %s", err, r.timeout, stderr.text()), ": "))
	case cmd.Process == nil && failsForEveryPacket(err):
		err = &startError{r.argv[0], err}
		r.stopWorker(err)
		return &interruptedError{err}
	}
	if cause := context.Cause(lease); errors.Is(cause, client.ErrLeaseRevoked) {
		return cause
	}
	if text := stderr.text(); text != "" {
		err = fmt.Errorf("%w: %s", err, text)
	}
	return r.failure(lease, d, err, report.retryAfter)
}

// run runs the command and waits for it to exit. If the command must be stopped, its child processes are stopped too.
func (r *commandRunner) run(ctx context.Context, d *client.Delivery, env []string, stdout, stderr io.Writer) (*exec.Cmd, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(r.kill, func() { cancel(nil) })()
	if r.timeout > 0 {
		defer time.AfterFunc(r.timeout, func() { cancel(errTimedOut) }).Stop()
	}
	cmd, err := runWithStartRetry(ctx, func() *exec.Cmd {
		cmd := exec.CommandContext(ctx, r.argv[0], r.argv[1:]...)
		cmd.Env = env
		if r.worktree != nil {
			cmd.Dir, cmd.Env = r.worktree.Dir, r.worktree.Environ(env)
		}
		cmd.Stdin = bytes.NewReader(d.Content)
		cmd.Stdout = stdout
		cmd.Stderr = io.MultiWriter(stderr, r.streams.Err)
		cmd.WaitDelay = r.waitDelay
		detach(cmd)
		if d.ConfirmLease(ctx) != nil { // a checkout, or an earlier try to start, may have taken long
			cmd.Err = context.Canceled // Start returns it, as it does if ctx has ended
		}
		return cmd
	})
	if ctx.Err() != nil {
		killGroup(cmd) // the command's children may have survived it
	}
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // it exited with 0, but a child still has its standard error open
		return cmd, nil
	case errors.Is(context.Cause(ctx), errTimedOut): // report the timeout instead of the stopped command's exit code
		return cmd, errTimedOut
	}
	return cmd, err
}

// failure converts a command's failure into the error that decides the packet's settlement.
func (r *commandRunner) failure(lease context.Context, d *client.Delivery, err error, retryAfter time.Duration) error {
	exit, exited := errors.AsType[*exec.ExitError](err)
	later := exited && r.laterExit != 0 && exit.ExitCode() == r.laterExit
	switch {
	case exited && exit.ExitCode() == exitDead:
		return client.Dead(err)
	case later && r.holdGroup:
		return client.HoldGroup(fmt.Errorf("%w (the group is held, and no attempt is charged)", err), retryAfter)
	case later:
		return client.Uncharged(client.RetryAfter(fmt.Errorf("%w (no attempt is charged: --later-exit)", err), retryAfter))
	case errors.Is(context.Cause(lease), client.ErrLeaseLost):
		return fmt.Errorf("the command was stopped, because its lease ran out; a group's --lease must be longer than the outages that its work should survive: %w", err)
	case r.interrupted(exit):
		fmt.Fprintf(r.streams.Err, "waystation: %s was interrupted by the worker's shutdown and will be delivered again; the attempt does not count\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence))
		return &interruptedError{err}
	case retryAfter > 0:
		return client.RetryAfter(err, retryAfter)
	}
	return err
}

// interrupted reports whether the worker's shutdown may have caused a command's failure. A service
// manager or a terminal can signal both processes at once, and the command may exit before the
// worker's own signal arrives.
func (r *commandRunner) interrupted(exit *exec.ExitError) bool {
	if r.stopping.Err() == nil && signaled(exit) {
		cadence.Sleep(r.stopping, signalGrace)
	}
	return r.stopping.Err() != nil
}

// interruptedError reports a command's failure that its packet did not cause. It wraps
// context.Canceled, so the client does not settle the packet as failed while the worker stops.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string { return e.err.Error() }

func (e *interruptedError) Unwrap() []error { return []error{e.err, context.Canceled} }
