package outboxcmd

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
)

// RecordOutbox creates an outbox for a hook, or changes its destination as `outbox set` does. It returns the outbox's
// absolute path and a description of the destination.
func RecordOutbox(cmd *command.Invocation, dir string) (abs, destination string, err error) {
	named, err := destinationChanges(cmd, dir)
	if err != nil {
		return "", "", err
	}
	o, err := ConfigureOutbox(cmd, dir, func(s *outbox.Settings, _ bool) error {
		s.Destination, s.Inherited = named.Or(s.Destination), true
		return nil
	})
	if err != nil {
		return "", "", err
	}
	if own, err := destinationOf(cmd.Streams, cmd.Addr, cmd.RawArgs); err == nil {
		if what := o.Settings.Conflict(own); what != "" {
			fmt.Fprintf(cmd.Err, "waystation: your variables name another %s, but only flags change an existing outbox\n", what)
		}
	}
	return o.Dir, o.Settings.String(), nil
}

// destinationChanges returns the destination settings that a command specifies for the outbox in dir. Environment variables
// apply only to a new outbox, so that changing an unrelated setting does not redirect the packets to another cluster.
func destinationChanges(cmd *command.Invocation, dir string) (outbox.Destination, error) {
	streams := cmd.Streams
	if _, err := outbox.Open(dir); err == nil {
		streams.Getenv, streams.Environ = nil, nil
	}
	return destinationOf(streams, cmd.Addr, cmd.RawArgs)
}

// ConfigureOutbox creates an outbox or changes its settings, and starts its sending process.
func ConfigureOutbox(cmd *command.Invocation, dir string, change func(s *outbox.Settings, created bool) error) (*outbox.Outbox, error) {
	o, err := outbox.Configure(dir, change)
	if err != nil {
		return nil, err
	}
	if cmd.OfProcess {
		o.Remember()
	}
	startSending(cmd, o)
	return o, nil
}

// OpenToUninstall opens a hook's outbox, and counts its waiting and set-aside packets. The returned outbox is nil if
// dir is not an outbox, or if there is an error.
func OpenToUninstall(dir string) (o *outbox.Outbox, packets uint64, err error) {
	if o, err = outbox.Open(dir); errors.Is(err, outbox.ErrNoOutbox) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	status, err := o.Status()
	if err != nil {
		return nil, 0, err
	}
	return o, uint64(status.Waiting) + uint64(len(status.SetAside)), nil
}

// StoreInOutbox stores a hook's packet. The outbox already knows the destination from the hook's installation.
func StoreInOutbox(cmd *command.Invocation, dir string, p outbox.Packet) error {
	o, err := outbox.Open(dir)
	if err == nil {
		_, err = storeAndStart(cmd, o, func(yield func(outbox.Packet, error) bool) { yield(p, nil) })
	}
	return err
}

// storeAndStart stores either all packets or none, and starts a sending process if necessary. It does not use the network.
func storeAndStart(cmd *command.Invocation, o *outbox.Outbox, packets iter.Seq2[outbox.Packet, error]) (first int64, _ error) {
	if o.HasSetAside() {
		fmt.Fprintf(cmd.Err, "waystation: the outbox has packets that were refused and set aside: see `waystation outbox %s`\n", command.ShellWord(o.Dir))
	}
	defer startSending(cmd, o) // start even after an error, because the outbox may be full after its sending process died
	return o.Store(packets)
}

// OutboxOfSender opens an outbox, or creates it with the command's settings. It fails if an existing outbox has a different destination.
func OutboxOfSender(cmd *command.Invocation, dir string) (*outbox.Outbox, error) {
	o, err := outbox.Open(dir)
	if err != nil && !errors.Is(err, outbox.ErrNoOutbox) {
		return nil, err
	}
	own, wrong := destinationOf(cmd.Streams, cmd.Addr, cmd.RawArgs)
	if wrong != nil && err == nil && namesDestinationOf(cmd, o) { // a token's file may be unusable while its issuer is down
		fmt.Fprintf(cmd.Err, "waystation: %v: the packets wait in the outbox until the file is right\n", wrong)
		return o, nil
	} else if wrong != nil {
		return nil, wrong
	}
	if err != nil {
		o, err = ConfigureOutbox(cmd, dir, func(s *outbox.Settings, created bool) error {
			if created {
				s.Destination = own
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if what := o.Settings.Conflict(own); what != "" {
		return nil, fmt.Errorf("the outbox sends to %s, and this command has another %s, so nothing was stored: use another folder, "+
			"or run `waystation outbox set %s --replace` with this command's settings, which redirects the waiting packets too", o.Settings, what, command.ShellWord(o.Dir))
	}
	return o, nil
}

// expandOutboxPath checks an outbox path from the command line, and expands ~ in it.
func expandOutboxPath(dir string) (string, error) {
	if dir == "" {
		return "", command.Usagef("the outbox's folder has no name: give one")
	}
	dir, err := option.ExpandPath(dir)
	if err != nil {
		return "", command.Usagef("the outbox's folder: %v", err)
	}
	return dir, nil
}

// startSending starts the outbox's sending process, unless it is running. A failure is only a warning, because the packets
// are stored. If the command is embedded in another program, no process starts, because the executable is not waystation.
func startSending(cmd *command.Invocation, o *outbox.Outbox) {
	if !cmd.OfProcess {
		return
	}
	program, err := os.Executable()
	if err == nil {
		process := exec.Command(program, "outbox", "flush", "--background", o.Dir)
		process.Env = slices.DeleteFunc(cmd.Environ(), concernsOnlyTheCaller)
		err = o.Start(process)
	}
	if err != nil {
		fmt.Fprintf(cmd.Err, "waystation: %v: the packets wait until `waystation outbox flush %s` runs\n", err, command.ShellWord(o.Dir))
	}
}

// concernsOnlyTheCaller reports whether a NAME=value variable must be hidden from the sending process, which uses the outbox's own settings.
func concernsOnlyTheCaller(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return strings.HasPrefix(name, "GIT_") || command.IsSecretVariable(entry) || name == option.AddrVariable || name == option.NamespaceVariable
}

// SendToOutbox implements `send --outbox`.
func SendToOutbox(cmd *command.Invocation, dir string, template client.Packet, packets iter.Seq2[outbox.Packet, error], count int) error {
	if cmd.Changed("timeout") {
		return command.Usagef("send: --timeout has no effect with --outbox, which does not wait: leave it out, and wait with `outbox flush`")
	}
	if err := outbox.CheckPacket(template); err != nil {
		return command.Usagef("send: %v", err)
	}
	dir, err := expandOutboxPath(dir)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	o, err := OutboxOfSender(cmd, dir)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	first, err := storeAndStart(cmd, o, packets)
	if err != nil {
		return fmt.Errorf("send: %w", err)
	}
	for number := first; number < first+int64(count) && err == nil; number++ {
		err = cmd.Printf(map[string]any{"repo_id": template.RepoID, "outbox_number": number}, "%s outbox %d\n", command.Printable(template.RepoID), number)
	}
	return err
}
