// Package workerid generates the default id of a worker.
package workerid

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"

	"github.com/waystation/waystation/internal/excerpt"
)

const maxHostBytes = 64

// New returns HOST-PID-RANDOM. Errors show the id, so users can find the process. The random part makes the id unique,
// because a restarted container has the same host name and process id.
func New() string {
	host, _ := os.Hostname() // the id is unique even without the host name
	var random [6]byte
	_, _ = rand.Read(random[:]) // documented never to fail
	return fmt.Sprintf("%s-%d-%x", excerpt.Head(cmp.Or(host, "unknown"), maxHostBytes), os.Getpid(), random)
}
