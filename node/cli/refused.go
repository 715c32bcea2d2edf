package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/client"
)

// refusedFor is how long packets must have been refused before that is said: a change of leaders takes less.
const refusedFor = 2 * time.Second

// refusals says why a command that sends packets waits: the relay refuses them for now.
type refusals struct {
	notes io.Writer
	name  string // of the command

	mu          sync.Mutex
	since, last time.Time // of refusals that follow each other
	said        bool
}

// option has a client tell of refusals.
func (r *refusals) option() client.Option {
	return client.WithObserver(client.Observer{OnRefused: r.note})
}

func (r *refusals) note(repo string, err *client.Error, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at.Sub(r.last) > refusedFor+err.RetryAfter+client.DefaultRetryPolicy().Max {
		r.since, r.said = at, false
	}
	r.last = at
	if r.said || at.Sub(r.since) < refusedFor && err.RetryAfter < refusedFor {
		return
	}
	r.said = true
	why := strings.TrimPrefix(err.Message, repo+": ")
	fmt.Fprintf(r.notes, "waystation: %s: %s takes no packets for now, trying again: %s\n", r.name, printable(repo), printable(why))
}
