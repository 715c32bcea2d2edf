package outbox

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// accessBackoff is the pause before a repository's barred packets are tried again. It grows long, because a misspelt name never gets
// access, and the node writes each refusal to its audit log.
var accessBackoff = cadence.Backoff{Min: 2 * time.Second, Max: 2 * time.Minute}

// queued is a packet that waits, or that is barred and has been set aside.
type queued struct {
	entry
	dir string
}

func inOrder(barred, waiting []entry) (all []queued) {
	for _, e := range barred {
		all = append(all, queued{e, asideDir})
	}
	for _, e := range waiting {
		all = append(all, queued{e, waitingDir})
	}
	slices.SortStableFunc(all, func(a, b queued) int { return cmp.Compare(a.number, b.number) })
	return all
}

// queue holds the packets of one repository, oldest first. A queue is in one of three states: ready, delayed, or with one call in flight.
//
// If the node bars the first packet, the others are set aside one by one without a call, because a later packet would overtake the
// first if the cause ended just then. The queue is then stuck: it is delayed until a new packet arrives, or a back-off has passed.
type queue struct {
	repo     string
	packets  []queued
	failures int // number of consecutive failed attempts
	timeouts int // how many of those have exceeded their time limit
	retryAt  time.Time

	next        int    // the index of the next turn's packet; 0 unless packets are being set aside
	barredFor   string // the reason for the later packets, while they are being set aside
	stuck       bool
	lacksAccess bool // the first packet was last barred by the key or rule
	bars        int  // how often the node has barred the first packet
}

// turn names the packet that a repository sends next.
type turn struct {
	queued
	repo      string
	barredFor string // if not empty, the packet is set aside for this reason without a call
	timeouts  int
}

func (q *queue) add(e queued) {
	if q.packets = append(q.packets, e); q.stuck {
		q.retryAt = time.Time{}
	}
}

func (q *queue) startTurn() turn {
	q.stuck = false
	return turn{q.packets[q.next], q.repo, q.barredFor, q.timeouts}
}

// finishTurn applies a final outcome.
func (q *queue) finishTurn(result outcome) {
	q.failures, q.timeouts = 0, 0
	switch {
	case result.verdict == barred:
		q.packets[q.next].dir = asideDir
		if q.next == 0 {
			q.lacksAccess = strings.HasPrefix(result.reason, noAccessPrefix)
			q.barredFor = behindReason
			if q.lacksAccess {
				q.barredFor = result.reason
			}
		}
	case q.next == 0:
		q.packets, q.bars = q.packets[1:], 0
		return
	default: // the file has vanished, or holds no other packet back
		q.packets = slices.Delete(q.packets, q.next, q.next+1)
	}
	for q.next < len(q.packets) && q.packets[q.next].dir == asideDir {
		q.next++
	}
	if q.next == len(q.packets) {
		q.next, q.barredFor, q.stuck = 0, "", true
		q.retryAt, q.bars = time.Now().Add(accessBackoff.Doubled(q.bars)), q.bars+1
	}
}
