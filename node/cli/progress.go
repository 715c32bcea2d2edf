package cli

import (
	"fmt"
	"io"
	"time"
)

// progressPrinter says how far a command is that runs for long, at most every progressEvery.
type progressPrinter struct {
	stderr  io.Writer
	command string // of the command
	last    time.Time
}

func newProgressPrinter(stderr io.Writer, name string) *progressPrinter {
	return &progressPrinter{stderr, name, time.Now()}
}

func (p *progressPrinter) printf(format string, args ...any) {
	if now := time.Now(); now.Sub(p.last) >= progressInterval {
		p.last = now
		fmt.Fprintf(p.stderr, "waystation: %s: %s\n", p.command, fmt.Sprintf(format, args...))
	}
}

// progressInterval is how often a mirror says how far it is, if that changed.
const progressInterval = 10 * time.Second
