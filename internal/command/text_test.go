package command

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/client"
)

// pflag would read 010 as 8, and that packet would be discarded.
func TestNumbersPaddedWithZeros(t *testing.T) {
	fs := pflag.NewFlagSet("dead discard", pflag.ContinueOnError)
	sequence := fs.Uint64("sequence", 0, "")
	if err := parseFlags(fs, []string{"--sequence", "010"}); err != nil || *sequence != 10 {
		t.Errorf("--sequence 010 is %d, %v", *sequence, err)
	}
}

func TestPreviewIsOneShortLine(t *testing.T) {
	for content, want := range map[string]string{
		strings.Repeat("long ", 100): "long…", strings.Repeat("€", 100): "€€€€…", " a\n\t b ": "a b", "a\xff\xfeb": "a\ufffdb", "a\x1b": "a\ufffd",
		"a" + strings.Repeat(" ", 100) + "b": "a…", strings.Repeat("😀", 6): "😀😀😀😀…", strings.Repeat("😀", 5): "😀😀😀😀😀",
	} {
		if got := Preview([]byte(content), 5); got != want {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}

func TestJSONKeepsHTMLCharacters(t *testing.T) {
	var out strings.Builder
	if err := PrintJSON(&out, "<a&b>"); err != nil || out.String() != "\"<a&b>\"\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
}

// The notice is printed once for each lasting period of refusals.
func TestRefusalsAreSaid(t *testing.T) {
	var notes strings.Builder
	r := &RefusalNotifier{Stderr: &notes, Command: "send"}
	begin := time.Now()
	for _, x := range []struct {
		after, delay time.Duration
		said         int
	}{
		{0, 10 * time.Millisecond, 0},
		{time.Second, 10 * time.Millisecond, 0}, // a change of leaders
		{10 * time.Second, 30 * time.Second, 1}, // a full backlog
		{40 * time.Second, 30 * time.Second, 1}, // the same period
		{10 * time.Minute, time.Millisecond, 1}, // a new period
		{10*time.Minute + 3*time.Second, 0, 2},  // which lasts
		{10*time.Minute + 3500*time.Millisecond, 0, 2},
	} {
		r.onRefused("acme/api", &client.Error{Message: "acme/api: the backlog is full", RetryAfter: x.delay}, begin.Add(x.after))
		if got := strings.Count(notes.String(), "acme/api refuses packets for now, retrying: the backlog is full\n"); got != x.said {
			t.Fatalf("after %v said %d times, want %d: %s", x.after, got, x.said, notes.String())
		}
	}
}
