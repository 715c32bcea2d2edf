package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestLeaderChangesHideNothing(t *testing.T) {
	r := &waystationv1.DescribeClusterResponse{
		Operations: []*waystationv1.Operation{{Text: "node b started"}, {Text: "map 1, groups changed: 2: partition 0 +b; leaders to be changed: 1"}},
		Events: []*waystationv1.Event{
			{At: &timestamppb.Timestamp{}, Name: "disk_slow", Node: "b", Cause: "long ago", Count: 1},
			{At: timestamppb.Now(), Name: "variant_stopped", Node: "a", Cause: "x\x1b\ny", Count: 3},
		},
	}
	for i := range 50 {
		r.Operations = append(r.Operations,
			&waystationv1.Operation{Text: fmt.Sprintf("map %d, groups changed: 7: leaders to be changed: 7", i)},
			&waystationv1.Operation{Text: "group 1 is as the map of generation 2 wants it"},
			&waystationv1.Operation{Text: "partition 0 is now on a, b"})
	}
	var out strings.Builder
	if err := errors.Join(command.PrintTable(&out, func(w io.Writer) { printNodes(w, r) }), command.PrintTable(&out, func(w io.Writer) { printStatus(w, r) }), command.PrintJSON(&out, r.GetEvents()[0])); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"node b started", "partition 0 +b", "changed: 7: leaders", "map 49, groups changed: 7: leaders to be changed: 7 (and 49 like it before)",
		"partition 0 is now on a, b (and 99 like it before)",
		"b disk_slow long ago", "a variant_stopped (3 times) x\uFFFD\uFFFDy", "last hour variant_stopped: see `nodes`",
		`{"at":"1970-01-01T00:00:00Z","name":"disk_slow","node":"b","cause":"long ago","count":1}`,
	} {
		if strings.Count(got, want) != 1 {
			t.Errorf("want %q once in\n%s", want, &out)
		}
	}
}
