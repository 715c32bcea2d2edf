package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// failuresEvery is how often a line says that packets fail.
const failuresEvery = time.Second

// failureNotes report why packets fail: each dead letter, and other failures once in failuresEvery.
type failureNotes struct {
	notes io.Writer

	mu     sync.Mutex
	said   time.Time
	passed int // failures without a line since then
}

// worked is the client's OnWorked.
func (f *failureNotes) worked(e client.WorkEvent) {
	if e.Err == nil || e.Outcome == client.WorkDone || e.Outcome == client.WorkInterrupted {
		return
	}
	d := e.Delivery
	why, _, _ := strings.Cut(strings.TrimSpace(e.Err.Error()), "\n")
	if line := f.line(&e, printable(why)); line != "" {
		fmt.Fprintf(f.notes, "waystation: %s #%d %s\n", printable(d.RepoID), d.Sequence, line)
	}
}

func (f *failureNotes) line(e *client.WorkEvent, why string) string {
	d := e.Delivery
	if e.Outcome == client.WorkDead {
		return fmt.Sprintf("is a dead letter now: %s; that was attempt %d. To try again: `dead redrive --group %s --repo %s --sequence %d`",
			why, d.Attempt, shellWord(e.Group), shellWord(d.RepoID), d.Sequence)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.said) < failuresEvery {
		f.passed++
		return ""
	}
	line := fmt.Sprintf("failed at attempt %d: %s", d.Attempt, why)
	if f.passed > 0 {
		line += fmt.Sprintf("; %d others failed since the last such line", f.passed)
	}
	f.said, f.passed = time.Now(), 0
	return line
}
