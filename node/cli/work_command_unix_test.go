//go:build unix

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/written"
)

// runnerOf returns a runner of a worker that is not stopping.
func runnerOf(t *testing.T, argv ...string) *commandRunner {
	working, stop := context.WithCancelCause(t.Context())
	return &commandRunner{streams: Streams{Out: io.Discard, Err: io.Discard}, argv: argv, stopping: working, kill: t.Context(), stopWorker: stop}
}

func TestFailedCommandIsDescribedByItsStandardError(t *testing.T) {
	var out, errs written.Buffer
	r, d := runnerOf(t, "sh", "-c", "cat; echo why >&2; exit 3"), &client.Delivery{Content: []byte("content")}
	r.streams = Streams{Out: &out, Err: &errs}
	err := r.handle(t.Context(), d)
	if fmt.Sprint(err) != "exit status 3: why" || out.String() != "content" || errs.String() != "why\n" || d.Result() != nil {
		t.Errorf("%v: output %q and %q, result %q", err, out.String(), errs.String(), d.Result())
	}
}

func TestInterruptedCommandIsReportedWithItsError(t *testing.T) {
	var errs written.Buffer
	r := runnerOf(t, "sh", "-c", "exit 3")
	r.streams.Err = &errs
	r.stopWorker(nil)
	err := r.handle(t.Context(), &client.Delivery{RepoID: "r", Sequence: 7})
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || !strings.HasPrefix(err.Error(), exit.Error()) || !strings.HasPrefix(errs.String(), "waystation: r #7 was interrupted") {
		t.Errorf("%v: %s", err, errs.String())
	}
}

// Metadata that no environment can hold is the packet's failure, and the worker continues.
func TestOversizedEnvironmentFailsOnlyItsPacket(t *testing.T) {
	r := runnerOf(t, "sh", "-c", "exit 0")
	err := r.handle(t.Context(), &client.Delivery{Kind: strings.Repeat("k", 4<<20)})
	if !errors.Is(err, syscall.E2BIG) || errors.Is(err, context.Canceled) || client.IsDead(err) || r.stopping.Err() != nil {
		t.Errorf("%v; the worker: %v", err, r.stopping.Err())
	}
}

func TestCommandThatVanishedStopsTheWorker(t *testing.T) {
	r := runnerOf(t, filepath.Join(t.TempDir(), "absent"))
	err := r.handle(t.Context(), &client.Delivery{})
	if !errors.Is(err, context.Canceled) || !errors.Is(context.Cause(r.stopping), os.ErrNotExist) {
		t.Errorf("%v; the worker: %v", err, context.Cause(r.stopping))
	}
}

func TestOnlyCommandsThatDidNotStartAreRepeated(t *testing.T) {
	runs := 0
	_, err := runWithStartRetry(t.Context(), func() *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo x")
		if runs++; runs == 1 {
			cmd.Stdout = writerFunc(func([]byte) (int, error) { return 0, syscall.EAGAIN })
		}
		return cmd
	})
	if runs != 1 || !errors.Is(err, syscall.EAGAIN) {
		t.Errorf("%d runs: %v", runs, err)
	}
}

func TestWorkerWithoutANodeIsUnreachable(t *testing.T) {
	r := cli(t, "", "work", "--group", "g", "--variant", "v", "--addr", unusedAddr(t), "--", "sh")
	if r.says(t, exitUnreachable, "could not reach"); strings.Count(r.err, "\n") != 1 {
		t.Errorf("%+v", r)
	}
}
