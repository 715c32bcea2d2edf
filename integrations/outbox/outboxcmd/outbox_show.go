package outboxcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/node/config"
)

// maxOutboxRows limits the rows in each table that `outbox` prints. JSON output is not limited.
const maxOutboxRows = 50

func runOutboxShow(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseFlags("[DIR…] [flags]"); err != nil {
		return err
	}
	dirs := outboxDirs(cmd)
	if len(dirs) == 0 && !cmd.JSON() {
		fmt.Fprintln(cmd.Err, "waystation: found no outbox of this user: name its folder, or create one with `send --outbox DIR`")
	}
	failed := command.ErrorList{homelessFailure(cmd)}
	for i, dir := range dirs {
		if i > 0 && !cmd.JSON() {
			fmt.Fprintln(cmd.Out)
		}
		failed = append(failed, showOutbox(ctx, cmd, dir))
	}
	return failed.Err()
}

// showOutbox prints an outbox's status. To alert scripts, it fails if a packet was set aside, or if a Git update or agent event was missed.
func showOutbox(ctx context.Context, cmd *command.Invocation, dir string) error {
	o, err := openNamedOutbox(cmd, dir, cmd.NArg() == 1)
	if err != nil {
		return err
	}
	s, err := o.Status()
	if err != nil {
		return err
	}
	answer := struct {
		*outbox.Status
		Git []GitSource `json:"git,omitempty"`
	}{s, gitSourcesOf(ctx, o)}
	err = cmd.PrintTable(answer, func(w io.Writer) {
		PrintOutbox(w, o, s)
		for _, source := range answer.Git {
			PrintUnsent(w, source)
		}
	})
	if err = cmp.Or(err, missedUpdates(cmd, answer.Git), errorOfFailure(s.LastFailure)); len(s.SetAside) == 0 {
		return err
	}
	return fmt.Errorf("%s set aside: `outbox retry %s --all` sends again, and `outbox drop` deletes", command.CountOf(uint64(len(s.SetAside)), "packet"), command.ShellWord(o.Dir))
}

// PrintOutbox prints the tables of an outbox's status.
func PrintOutbox(w io.Writer, o *outbox.Outbox, s *outbox.Status) {
	fmt.Fprintf(w, "outbox\t%s\nsends to\t%s\n", command.Printable(s.Dir), command.Printable(o.Settings.String()))
	fmt.Fprintf(w, "waiting\t%s, %s (limits: %d and %v)\n", command.CountOf(uint64(s.Waiting), "packet"), command.RoundedSize(uint64(s.WaitingBytes)), s.MaxPackets, config.Bytes(s.MaxBytes))
	switch awaitsAccess := slices.ContainsFunc(s.SetAside, outbox.AsidePacket.AwaitsAccess); {
	case (s.Waiting > 0 || awaitsAccess) && !s.Sending:
		fmt.Fprintf(w, "why\tno process sends them: run `outbox flush %s`, or wait until the next packet is stored\n", command.Printable(command.ShellWord(s.Dir)))
	case awaitsAccess:
		fmt.Fprint(w, "retrying\tthe packets with `no access` are sent within two minutes after a key or rule allows them\n")
	}
	if s.Problem != "" {
		fmt.Fprintf(w, "%s\t%s\n", map[bool]string{true: "why", false: "last attempt"}[s.Sending], command.Printable(s.Problem))
		if !s.Unreachable { // suggest flags, because the error may suggest environment variables, which the sending process ignores
			fmt.Fprintf(w, "remedy\tif a setting is wrong, give its flag, such as --key-file, to `outbox set %s`\n", command.Printable(command.ShellWord(s.Dir)))
		}
	}
	if s.LastFailure != nil {
		fmt.Fprintf(w, "not stored\t%s\n", describeFailure(s.LastFailure))
	}
	if x := s.LastWarning; x != nil {
		fmt.Fprintf(w, "warning\t%s\n", command.Printable(fmt.Sprintf("at %s: %s (delete %s to clear this)", x.Time.Format(time.DateTime), x.Message, x.File)))
	}
	printOutboxRows(w, "REPOSITORY\tWAITING\tSINCE\tWHY", s.Repos, func(r *outbox.RepoStatus) {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", command.OrDash(r.Repo), r.Waiting, r.Oldest.Format(time.DateTime), command.OrDash(r.Reason))
	})
	printOutboxRows(w, "SET ASIDE\tREPOSITORY\tSTORED\tWHY", s.SetAside, func(p outbox.AsidePacket) {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", p.Number, command.OrDash(p.Repo), p.Stored.Format(time.DateTime), command.Printable(p.Reason))
	})
}

func printOutboxRows[T any](w io.Writer, heading string, rows []T, printRow func(T)) {
	if len(rows) > 0 {
		fmt.Fprintf(w, "\n%s\n", heading)
	}
	for _, row := range rows[:min(len(rows), maxOutboxRows)] {
		printRow(row)
	}
	if more := len(rows) - maxOutboxRows; more > 0 {
		fmt.Fprintf(w, "and %d more: --output json has all\n", more)
	}
}

func describeFailure(f *outbox.Failure) string {
	return command.Printable(fmt.Sprintf("a hook failed at %s: %s (delete %s to clear this)", f.Time.Format(time.DateTime), cmp.Or(f.Message, "no reason"), f.File))
}

func errorOfFailure(f *outbox.Failure) error {
	if f == nil {
		return nil
	}
	return errors.New(describeFailure(f))
}

// homelessFailure returns the last hook error that could not be recorded in any outbox. It returns nil if the user has named outboxes.
func homelessFailure(cmd *command.Invocation) error {
	if cmd.NArg() > 0 {
		return nil
	}
	return errorOfFailure(outbox.HomelessFailure())
}
