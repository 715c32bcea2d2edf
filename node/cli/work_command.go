package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// commandRunner runs a command for each packet.
type commandRunner struct {
	streams    Streams
	group      string
	argv       []string
	stopping   context.Context // Work's own: has ended once the worker is told to end
	kill       context.Context // ends the commands that run
	stopWorker context.CancelCauseFunc
	waitDelay  time.Duration // how long a command may take to end, and what it left behind to close its output

	keepOutput bool
}

// handle runs the command on one packet. How it ended is the settlement: 0 done,
// 65 dead, anything else again. A command that cannot be started ends the worker, and
// one that fails while the worker ends may have been interrupted: both charge no attempt.
func (r *commandRunner) handle(ctx context.Context, d *client.Delivery) error {
	env, err := r.environment(d)
	if err != nil {
		return client.Dead(err)
	}
	lease := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.kill, cancel)()
	last, result := &tailBuffer{}, &resultBuffer{disabled: !r.keepOutput}
	defer result.attachTo(d, r.streams.Err)
	cmd, err := runWithStartRetry(ctx, func() *exec.Cmd {
		cmd := exec.CommandContext(ctx, r.argv[0], r.argv[1:]...)
		cmd.Env = env
		cmd.Stdin = bytes.NewReader(d.Content)
		cmd.Stdout = result.writerOr(r.streams.Out)
		cmd.Stderr = &teeWriter{a: r.streams.Err, b: last}
		cmd.WaitDelay = r.waitDelay
		detach(cmd)
		return cmd
	})
	if ctx.Err() != nil {
		killGroup(cmd) // what the command started may go on without it
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, exec.ErrWaitDelay): // it ended with 0, and left a process behind that has its standard error open
		return nil
	case cmd.Process == nil && failsForEveryPacket(err):
		err = &startError{r.argv[0], err}
		r.stopWorker(err)
		return &interruptedError{err}
	}
	err = fmt.Errorf("%w: %s", err, last.text())
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == exitDead {
		return client.Dead(err)
	}
	if !errors.Is(context.Cause(lease), client.ErrLeaseLost) && r.interrupted(exit) {
		fmt.Fprintf(r.streams.Err, "waystation: %s #%d was interrupted by the worker's shutdown and goes back to the relay; the attempt does not count\n", printable(d.RepoID), d.Sequence)
		return &interruptedError{err}
	}
	return err
}

// interrupted says whether a command that failed may have been interrupted because the worker ends. A service manager
// or a terminal can signal both at once, and the command may end before the worker's signal has arrived.
func (r *commandRunner) interrupted(exit *exec.ExitError) bool {
	if r.stopping.Err() == nil && signaled(exit) {
		timer := time.NewTimer(signalGrace)
		defer timer.Stop()
		select {
		case <-r.stopping.Done():
		case <-timer.C:
		}
	}
	return r.stopping.Err() != nil
}

// interruptedError says that a command did not fail because of its packet. To the client it is a canceled call, which is
// not settled while the worker ends.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string { return e.err.Error() }

func (e *interruptedError) Unwrap() []error { return []error{e.err, context.Canceled} }

// environment is this process's, and what a packet says. A publisher chooses
// names and values of metadata: they get a prefix of their own, so that none can
// be PATH or LD_PRELOAD.
func (r *commandRunner) environment(d *client.Delivery) ([]string, error) {
	if strings.ContainsRune(d.RepoID+d.PacketID, 0) {
		return nil, errors.New("repository or packet id has a zero byte, which no environment can carry")
	}
	metadata, err := json.Marshal(nonNil(d.Metadata))
	if err != nil {
		return nil, fmt.Errorf("encode metadata: %w", err)
	}
	env := make([]string, 0, 64)
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, metaVariablePrefix) { // not those of a packet around us
			env = append(env, v)
		}
	}
	for name, value := range metaVariables(d.Metadata) {
		env = append(env, name+"="+value)
	}
	return append(env,
		"WAYSTATION_REPO="+d.RepoID,
		fmt.Sprintf("WAYSTATION_SEQUENCE=%d", d.Sequence),
		"WAYSTATION_PACKET_KEY="+d.Key(),
		"WAYSTATION_PACKET_ID="+d.PacketID,
		fmt.Sprintf("WAYSTATION_ATTEMPT=%d", d.Attempt),
		fmt.Sprintf("WAYSTATION_LEASE_TOKEN=%d", d.LeaseToken),
		"WAYSTATION_METADATA_JSON="+string(metadata),
		"WAYSTATION_GROUP="+r.group,
		"WAYSTATION_KIND="+strings.ReplaceAll(d.Kind, "\x00", ""),
		"WAYSTATION_PRIORITY="+d.Priority.String(),
		"WAYSTATION_CONTENT_ENCODING="+d.ContentEncoding.String(),
	), nil
}

const metaVariablePrefix = "WAYSTATION_META_"

// metaVariables are the metadata whose names are of letters, digits and _ alone once they are in upper case, and -, . and : are _:
// header:x-github-event is WAYSTATION_META_HEADER_X_GITHUB_EVENT. Where two become one, the name counts that needs the least
// change, and of two that differ in case the first in byte order: upper case before lower case.
func metaVariables(metadata map[string]string) map[string]string {
	out := make(map[string]string)
	names := slices.Sorted(maps.Keys(metadata))
	for _, plain := range []*strings.Replacer{strings.NewReplacer(), strings.NewReplacer("-", "_", ".", "_", ":", "_")} {
		for _, name := range names {
			value, upper := metadata[name], plain.Replace(strings.ToUpper(name))
			if name == "" || strings.Trim(upper, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" || strings.ContainsRune(value, 0) {
				continue
			}
			if _, there := out[metaVariablePrefix+upper]; !there {
				out[metaVariablePrefix+upper] = value
			}
		}
	}
	return out
}

func nonNil(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
