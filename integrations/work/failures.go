package work

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/command"
)

// failureLogInterval is the minimum time between two lines about failed packets.
const failureLogInterval = time.Second

// failureReporter prints why packets fail: every dead letter, and other failures once per
// failureLogInterval.
type failureReporter struct {
	stderr io.Writer
	flag   string // the --namespace flag to append to suggested commands, or ""

	mu         sync.Mutex
	lastReport time.Time
	suppressed int // failures since lastReport that were not printed
}

// onWorked is the client's OnWorked hook.
func (f *failureReporter) onWorked(e client.WorkEvent) {
	if e.Err == nil || e.Outcome == client.WorkDone || e.Outcome == client.WorkInterrupted {
		return
	}
	d := e.Delivery
	if line := f.line(&e, command.ErrorLine(e.Err.Error(), 400)); line != "" {
		fmt.Fprintf(f.stderr, "waystation: %s %s\n", command.PacketLabel(d.RepoID, d.PacketID, d.Sequence), line)
	}
}

func (f *failureReporter) line(e *client.WorkEvent, why string) string {
	d := e.Delivery
	if e.Outcome == client.WorkDead {
		return fmt.Sprintf("is a dead letter now: %s; that was attempt %d. To try again: `dead redrive --group %s --repo %s --sequence %d%s`",
			why, d.Attempt, command.ShellWord(e.Group), command.ShellWord(command.ShownName(d.RepoID, d.PacketID)), d.Sequence, f.flag)
	}
	if errors.Is(e.Err, client.ErrLeaseRevoked) {
		return "was stopped: " + why
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.lastReport) < failureLogInterval {
		f.suppressed++
		return ""
	}
	line := fmt.Sprintf("failed at attempt %d: %s", d.Attempt, why)
	if f.suppressed > 0 {
		line += fmt.Sprintf("; %d others failed since the last such line", f.suppressed)
	}
	f.lastReport, f.suppressed = time.Now(), 0
	return line
}
