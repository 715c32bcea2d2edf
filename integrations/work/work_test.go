package work

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// HTTP headers give lower-case names; other senders use any case.
func TestMetaVariablesThatDifferInCase(t *testing.T) {
	for range 20 { // a map has another order each time
		got := metaVariables(map[string]string{"branch": "a", "Branch": "b", "bRANCH": "c"})
		if len(got) != 1 || got["WAYSTATION_META_BRANCH"] != "b" {
			t.Fatalf("%v, want that of Branch", got)
		}
	}
}

// A script can read a webhook's headers, and a name that needs replacements does not override
// another.
func TestMetaVariablesOfHeaders(t *testing.T) {
	got := metaVariables(map[string]string{"header:x-github-event": "push", "a-b": "1", "a.b": "2", "a_b": "3", "x y": "4", "größe": "5", "": "6"})
	want := map[string]string{"WAYSTATION_META_HEADER_X_GITHUB_EVENT": "push", "WAYSTATION_META_A_B": "3"}
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestEveryFlagOfTheForwarderRequiresForward(t *testing.T) {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(forwardOptions).flags(all)
	all.VisitAll(func(f *pflag.Flag) {
		if f.Name != "forward" {
			err := command.Command{Name: "work", Run: Run}.Start(t.Context(), command.Streams{}, []string{"--group", "g", "--" + f.Name + "=" + f.DefValue})
			testkit.Equal(t, f.Name, err, command.Usagef("work: --%s requires --forward", f.Name))
		}
	})
}

func TestEnvironmentHasEveryField(t *testing.T) {
	w := &commandRunner{group: "g"}
	t.Setenv("WAYSTATION_REPO", "of an outer worker")
	env, err := w.environment(&client.Delivery{
		RepoID: "r", PacketID: "i", Sequence: 9, FirstSequence: 1, Attempt: 2, LeaseToken: 3, Kind: "k\x00", Priority: client.PriorityLow, ContentEncoding: client.EncodingGzip,
	})
	env = (&exec.Cmd{Env: env}).Environ()
	for want := range strings.FieldsSeq("REPO=r PACKET_ID=i SEQUENCE=9 PACKET_KEY=r#1 ATTEMPT=2 LEASE_TOKEN=3 KIND=k PRIORITY=low CONTENT_ENCODING=gzip METADATA_JSON={} GROUP=g") {
		if !slices.Contains(env, "WAYSTATION_"+want) {
			t.Errorf("%s is missing: %v", want, err)
		}
	}
	for _, d := range []*client.Delivery{{RepoID: "\x00"}, {PacketID: "\x00"}} {
		if err := w.handle(t.Context(), d); !client.IsDead(err) {
			t.Errorf("a zero byte: %v", err)
		}
	}
	if got := metaVariables(map[string]string{"": "x", "zero": "\x00", "a-b": "changed", "a_b": "exact"}); len(got) != 1 || got["WAYSTATION_META_A_B"] != "exact" {
		t.Errorf("%q", got)
	}
}

func TestFailureNotesOnceASecond(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var notes strings.Builder
		f, bad := &failureReporter{stderr: &notes}, errors.New("bad\nmore")
		fail := func(after time.Duration, outcome client.WorkOutcome) {
			time.Sleep(after)
			f.onWorked(client.WorkEvent{Group: "g h", Outcome: outcome, Err: bad, Delivery: &client.Delivery{RepoID: "r", Sequence: 1, Attempt: 2}})
		}
		for _, outcome := range []client.WorkOutcome{client.WorkDone, client.WorkInterrupted, client.WorkRetry, client.WorkUnsettled} {
			fail(0, outcome)
		}
		fail(time.Second-1, client.WorkRetry)
		fail(1, client.WorkRetry)
		fail(time.Second, client.WorkRetry)
		fail(0, client.WorkDead)
		const dead = "waystation: r #1 is a dead letter now: bad more; that was attempt 2. To try again: `dead redrive --group 'g h' --repo r --sequence 1`\n"
		const line = "waystation: r #1 failed at attempt 2: bad more"
		if notes.String() != line+"\n"+line+"; 2 others failed since the last such line\n"+line+"\n"+dead {
			t.Error(notes.String())
		}
	})
}

func TestStartRetriesOnlyWhatPasses(t *testing.T) {
	const long = 10100 * time.Millisecond
	for cause, want := range map[error]time.Duration{
		syscall.EAGAIN: long, syscall.ENOMEM: long, syscall.EMFILE: long, syscall.ENFILE: long, syscall.EACCES: 0, syscall.E2BIG: 0,
	} {
		testkit.Bubble(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			begun, command := time.Now(), func() *exec.Cmd { return &exec.Cmd{Err: cause} }
			if _, err := runWithStartRetry(ctx, command); !errors.Is(err, cause) || time.Since(begun) != want || failsForEveryPacket(err) == errors.Is(cause, syscall.E2BIG) {
				t.Errorf("%v: %v after %v", cause, err, time.Since(begun))
			}
			if _, err := runWithStartRetry(ctx, command); want > 0 && failsForEveryPacket(err) {
				t.Errorf("%v: an interrupted start ends the worker: %v", cause, err)
			}
		})
	}
}

func TestHeadersFromFlagsAndFiles(t *testing.T) {
	h, err := readHeaders([]string{"A: 1", "@" + file(t, "headers", "# for the gateway\na : 2\r\n\nB: x:y\n")})
	if err != nil || fmt.Sprint(h) != "map[A:[1 2] B:[x:y]]" {
		t.Errorf("%v, %v", h, err)
	}
	for _, bad := range []string{"", ": x", "x", "@" + t.TempDir()} {
		if _, err := readHeaders([]string{bad}); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// A command's children may still write to its standard error while the worker reads the text.
func TestErrorTextIsReadWhileItIsWritten(t *testing.T) {
	var last stderrBuffer
	var using sync.WaitGroup
	for range 4 {
		using.Go(func() { _, _ = last.Write([]byte("x\xff")) })
		using.Go(func() { last.text() })
	}
	if using.Wait(); last.text() != strings.Repeat("x\ufffd", 4) {
		t.Errorf("got %q", last.text())
	}
}

func TestWorkerThatIsStoppedDuringAnOutageEndsWell(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n, c, _ := fakenode.InMemory(t)
		n.Script(0, "Work !UNAVAILABLE away")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		o := options{group: "g", concurrency: 1}
		if err := o.work(ctx, io.Discard, c, func(context.Context, *client.Delivery) error { return nil }); err != nil {
			t.Error(err)
		}
	})
}
