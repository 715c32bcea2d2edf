package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// refusalNoticeDelay is how long packets must have been refused before that is said: a change of leaders takes less.
const refusalNoticeDelay = 2 * time.Second

// refusalNotifier says why a command that sends packets waits: the relay refuses them for now.
type refusalNotifier struct {
	stderr  io.Writer
	command string // of the command

	mu          sync.Mutex
	since, last time.Time // of refusals that follow each other
	reported    bool
}

// option has a client tell of refusals.
func (r *refusalNotifier) option() client.Option {
	return client.WithObserver(client.Observer{OnRefused: r.onRefused})
}

func (r *refusalNotifier) onRefused(repo string, err *client.Error, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at.Sub(r.last) > refusalNoticeDelay+err.RetryAfter+client.DefaultRetryPolicy().Max {
		r.since, r.reported = at, false
	}
	r.last = at
	if r.reported || at.Sub(r.since) < refusalNoticeDelay && err.RetryAfter < refusalNoticeDelay {
		return
	}
	r.reported = true
	why := strings.TrimPrefix(err.Message, repo+": ")
	fmt.Fprintf(r.stderr, "waystation: %s: %s refuses packets for now, retrying: %s\n", r.command, printable(repo), printable(why))
}
