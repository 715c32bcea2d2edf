package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/node/backup"
)

// checkRetention refuses a --retention that a node would not accept.
func checkRetention(fs *pflag.FlagSet, retention time.Duration) error {
	if fs.Changed("retention") && (retention < time.Minute || retention > 3650*24*time.Hour) {
		return command.Usagef("%s: --retention %v: want 1m to 3650d", fs.Name(), retention)
	}
	return nil
}

// warnOverdue warns of the packets and dead letters that will expire as soon as a node starts on
// the new data folder. Until that start, the user can keep them by repeating the command with a
// longer retention.
func warnOverdue(w io.Writer, command, again string, o *backup.Overdue) {
	if o.Packets > 0 {
		fmt.Fprintf(w, "waystation: %s: WARNING: %d packets are older than the cluster's retention of %v, or their namespace's: as soon as the node starts, they become dead letters (reason retention) or wait behind one, except in a stateful group\n",
			command, o.Packets, o.Retention)
	}
	if o.Dead > 0 {
		fmt.Fprintf(w, "waystation: %s: WARNING: %d dead letters are older than the cluster keeps them: as soon as the node starts, they are removed\n", command, o.Dead)
	}
	if o.Timers > 0 {
		fmt.Fprintf(w, "waystation: %s: the copy has %d timers. No timer fires until you run `waystation timer release`: first send the lost packets again, which may cancel timeouts\n", command, o.Timers)
	}
	if o.Packets > 0 || o.Dead > 0 {
		fmt.Fprintf(w, "waystation: %s: to keep them, do not start the node yet: %s %s, with a --retention that is longer than their age, such as --retention 60d. That does not change a namespace's own retention: redrive its packets after the start\n", command, command, again)
	}
}
