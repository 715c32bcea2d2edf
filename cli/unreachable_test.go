package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// silentNode looks like a gRPC port to a probe, but never answers a gRPC client. The returned
// context times out as soon as such a client waits.
func silentNode(t *testing.T) (ctx context.Context, addr string) {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	var serving sync.WaitGroup
	t.Cleanup(func() { cancel(nil); _ = l.Close(); serving.Wait() })
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				if q, err := http.ReadRequest(bufio.NewReader(conn)); err == nil && q.ProtoMajor == 2 {
					cancel(context.DeadlineExceeded)
					<-t.Context().Done()
					return
				}
				_, _ = io.WriteString(conn, "binary\n")
			})
		}
	})
	return ctx, l.Addr().String()
}

func TestSilentNodeIsUnreachable(t *testing.T) {
	for _, line := range []string{"send --repo r", "call --repo r --group g", "result r 1 --group g", "dead export --group g", "dead import -"} {
		ctx, addr := silentNode(t)
		cliTo(ctx, io.Discard, strings.Fields(line+" --addr "+addr)...).says(t, 3, "could not reach "+addr, "does not answer")
	}
}

func TestUnansweredCallIsUnreachable(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(1, 0))
	defer cancel()
	_, err := connectTo(t, hung(t)).ListGroups(ctx, &waystationv1.ListGroupsRequest{})
	if _, ok := errors.AsType[*command.UnreachableError](err); !ok || !strings.Contains(err.Error(), "does not answer") {
		t.Errorf("got %#v", err)
	}
}

func TestUnansweredCallNamesTheCriticalFindings(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n, _, dialer := fakenode.InMemory(t)
		n.Script(0, `ListFindings findings{severity:"critical" title:"Disk full" node:"a" reason:"4 MiB are free."} findings{severity:"notice" title:"Paused"}`)
		n.ServeStream("ListGroups", func(grpc.ServerStream) error { <-t.Context().Done(); return nil })
		_, err := connectWith(t, dialer).ListGroups(t.Context(), &waystationv1.ListGroupsRequest{})
		if !isUnreachable(err) || !strings.HasSuffix(err.Error(), "\n  Disk full (node a): 4 MiB are free.") {
			t.Errorf("got %v", err)
		}
	})
}

func TestEveryCommandWithoutANode(t *testing.T) {
	t.Chdir(t.TempDir())
	gone := unusedAddr(t)
	for _, line := range []string{
		"send --repo r", "call --repo r --group g", "result r 1 --group g", "status", "repo r", "repo r --unpark", "tail r",
		"dead list --group g", "dead redrive --group g --all", "dead discard --group g --all", "dead export --group g", "dead import -",
		"group create g", "group set g --max-attempts 2", "group delete g --yes", "group list", "group show g",
		"workers", "nodes", "drain a", "remove a", "backup b", "verify", "mirror --to " + gone, "work --group g --forward http://" + gone,
	} {
		t.Run(strings.Fields(line)[0], func(t *testing.T) {
			cli(t, "x", strings.Fields(line+" --addr "+gone)...).says(t, 3, "could not reach "+gone, "is a node running there?")
			cli(t, "x", strings.Fields(line+" --addr 127.0.0.1")...).says(t, 2, "want HOST:PORT")
		})
	}
	cli(t, "", "mirror", "--addr", fakenode.Start(t).Addr, "--to", gone).says(t, 3, "--to: could not reach "+gone)
}

func TestInterruptedDialBlamesNoNode(t *testing.T) {
	waiting, addr := silentNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer context.AfterFunc(waiting, cancel)()
	if _, err := command.DialClient(ctx, command.Streams{}, addr); !strings.Contains(fmt.Sprint(err), context.Canceled.Error()) {
		t.Errorf("got %v", err)
	}
}
