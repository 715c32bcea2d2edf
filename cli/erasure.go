package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// erasureOptions are the flags with which a command also erases what it removes.
type erasureOptions struct {
	wanted bool
	wait   time.Duration
}

func erasureFlags(cmd *command.Invocation, what string) *erasureOptions {
	o := &erasureOptions{}
	cmd.BoolVar(&o.wanted, "erase", false, "also remove "+what+" from all disks; exit code 1 unless all nodes confirm")
	cmd.DurationVar(&o.wait, "wait", defaultEraseWait, "with --erase, wait up to `DURATION` for the confirmations; the removal continues afterwards")
	return o
}

// check validates the parsed flags. Without --erase, it clears the time to wait.
func (o *erasureOptions) check(cmd *command.Invocation) error {
	switch {
	case !o.wanted && cmd.Changed("wait"):
		return command.Usagef("%s: --wait is only for an erase: add --erase, or leave it out", cmd.Name())
	case o.wait < 0 || o.wait > 24*time.Hour:
		return command.Usagef("%s: --wait %v: want 0 to 24h", cmd.Name(), o.wait)
	case !o.wanted:
		o.wait = 0
	}
	return nil
}

func (o *erasureOptions) waitMs() uint32 { return uint32(o.wait.Milliseconds()) }

// reportErasure prints which nodes have confirmed an erase, if there was one. It fails unless all have.
func reportErasure(cmd *command.Invocation, x *waystationv1.Erasure) error {
	switch confirmed := command.OrDash(strings.Join(x.GetConfirmed(), ", ")); {
	case x == nil:
		return nil
	case cmd.JSON():
	case x.GetErased():
		fmt.Fprintf(cmd.Out, "erased from the disks of all nodes: %s\nbackups and workers keep their copies\n", confirmed)
	default:
		fmt.Fprintf(cmd.Out, "it is not gone from all disks yet\nconfirmed: %s\n", confirmed)
		printPendingNodes(cmd, x.GetPending(), x.GetReasons())
		fmt.Fprintln(cmd.Out, "to get the confirmation, repeat this command with a longer --wait")
	}
	for _, folder := range x.GetUnsearched() {
		cmd.Warn("not searched, and may hold a copy: " + folder + ": remove the folder when you no longer need it")
	}
	if !x.GetErased() {
		return command.ErrReported
	}
	return nil
}

// printPendingNodes prints the nodes that have not confirmed an erase.
func printPendingNodes(cmd *command.Invocation, nodes, reasons []string) {
	for i, node := range nodes {
		reason := ""
		if i < len(reasons) {
			reason = reasons[i]
		}
		fmt.Fprintf(cmd.Out, "pending: %s (%s)\n", command.Printable(node), command.OrDash(reason))
	}
}
