package cli

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
)

func TestTextForTerminals(t *testing.T) {
	for _, x := range [][2]string{
		{command.Printable("\x1f ~\x7f\u0080\u009f\u00a0"), "\ufffd ~\ufffd\ufffd\ufffd\u00a0"},
		{command.Preview([]byte("äöü"), 3), "äöü"},
		{command.Preview([]byte("äöüß"), 3), "äö…"},
		{command.ShellWord(""), "''"},
		{command.ShellWord("a/b"), "a/b"},
		{command.ShellWord("a'b"), `'a'\''b'`},
	} {
		if x[0] != x[1] {
			t.Errorf("got %q, want %q", x[0], x[1])
		}
	}
}

func TestWorkersTableHasEveryField(t *testing.T) {
	var r waystationv1.ListWorkersResponse
	if err := prototext.Unmarshal([]byte(`unanswered:"x" workers{group:"g" name:"w" state:"unhealthy" node:"n" since{seconds:1} last_heard{seconds:8} held:3 done:4
		failed:5 rate:6 weight:7 variant:"a" version:"v" metadata{key:"k" value:"1"}} workers{state:"healthy" last_heard{seconds:99}}`), &r); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := command.PrintTable(&out, func(w io.Writer) { printWorkers(w, &r, time.Unix(10, 5)) }); err != nil {
		t.Fatal(err)
	}
	commandResult{out: strings.Join(strings.Fields(timeless(out.String())), " ")}.says(t, 0,
		"g w unhealthy n [second 1] 2s ago 3 4 5 6/s 7 a v k=1 healthy [second 0] 0s ago 0 0 0 - 0 - - - no answer from: x")
}

func TestPlanTableHasEveryField(t *testing.T) {
	var out strings.Builder
	if err := printPlan(&out, &backup.Plan{GivenUp: []backup.Member{{Name: "b"}, {Name: "c"}}, Groups: []backup.GroupPlan{
		{Partition: 1, From: "f", Applied: 2, Committed: 3, Last: 4, LastHeard: new(time.Unix(5, 0)), Voters: []string{"a"}, Lost: "l", Quarantined: "q"},
		{Meta: true},
	}}); err != nil || strings.Contains(out.String(), "only node") {
		t.Fatal(out.String(), err)
	}
	commandResult{out: strings.Join(strings.Fields(timeless(out.String())), " ")}.says(t, 0, "for good b, c", "1 f 2 3 4 [second 5] a l quarantined: q cluster 0 0 0 -")
}

func TestReceiptHasEveryField(t *testing.T) {
	for output, want := range map[string]string{
		"text": "r 1 i duplicate (of other content)\n",
		"json": `{"repo_id":"r","packet_id":"i","sequence":"1","duplicate":true,"content_differs":true,"dead_group":"g","dead_sequence":"2"}`,
	} {
		var out strings.Builder
		s := &sender{output: output, out: &out, stderr: &out}
		a := sendResult{receipt: client.Receipt{RepoID: "r", PacketID: "i", Sequence: 1, Duplicate: true, ContentDiffers: true, DeadGroup: "g", DeadSequence: 2}}
		if err := s.print(a); err != nil {
			t.Fatal(err)
		}
		commandResult{out: out.String()}.says(t, 0, want, "--group g --repo r --sequence 2")
		if s.out = writerFunc(func([]byte) (int, error) { return 0, io.ErrClosedPipe }); s.print(a) == nil {
			t.Errorf("%s: a lost receipt is no error", output)
		}
	}
}

// Scripts send again after exit code 3. Of several failures the first decides.
func TestWhichFailuresAreUnreachable(t *testing.T) {
	for cause, want := range map[*client.Error]bool{{Code: client.CodeUnavailable}: true, {Code: client.CodeUnknown}: true, {Code: client.CodeNotFound}: false} {
		for _, err := range []error{classifyClientError(cause), command.ErrorList{new(sender).failure(sendResult{err: cause}), io.EOF}.Err()} {
			if _, got := errors.AsType[*command.UnreachableError](err); got != want {
				t.Errorf("%v: unreachable %v", cause.Code, got)
			}
		}
	}
}

func TestWhyACallWaits(t *testing.T) {
	n := fakenode.Start(t)
	for state, want := range map[string]string{
		"": "if it was accepted", "waiting:1": "no worker", "waiting:1 leased_until{}": "if it was accepted",
		"waiting:1 ready_at{}": "waits until " + time.Unix(0, 0).Format(time.DateTime), `waiting:1 ready_at{} status{text:"dead letter 3"}`: "dead letter 3",
	} {
		n.Script(0, `GetRepository groups{group:"other" waiting:1} groups{group:"g" `+state+"}")
		if got := whyWaiting(t.Context(), connectTo(t, n.Addr), "r", "g"); !strings.Contains(got, want) {
			t.Errorf("%q: %s", state, got)
		}
	}
}
