package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/nsmeta"
	"github.com/waystation/waystation/internal/protocol/setting"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func namespaceCommands() []command.Command {
	return []command.Command{
		{Name: "create", Args: "NAME", Summary: "create a namespace with the given limits", Run: runNamespacePut},
		{Name: "set", Args: "[NAME]", Summary: "change the given limits of a namespace", Run: runNamespacePut},
		{Name: "delete", Args: "NAME --yes", Summary: "delete a namespace with everything in it", Run: runNamespaceDelete},
		{Name: "list", Summary: "list the namespaces", Run: runNamespaceList},
		{Name: "show", Args: "[NAME]", Summary: "show a namespace's limits, and what it stores", Run: runNamespaceShow},
	}
}

// namespaceOperand returns the namespace that a command's argument names. Without an argument that
// is the command's own namespace, unless the name is required.
func namespaceOperand(ctx context.Context, fs *pflag.FlagSet, required bool) (string, error) {
	switch {
	case fs.NArg() == 0 && !required:
		return command.NamespaceOf(ctx), nil
	case fs.NArg() != 1:
		return "", command.Usagef("%s: want one namespace", fs.Name())
	case fs.Changed("namespace") && fs.Arg(0) != command.NamespaceOf(ctx):
		return "", command.Usagef("%s: both %q and --namespace %s name a namespace: leave one out", fs.Name(), fs.Arg(0), command.NamespaceOf(ctx))
	}
	if err := namespace.CheckName(fs.Arg(0)); err != nil {
		return "", command.Usagef("%s: %v", fs.Name(), err)
	}
	return fs.Arg(0), nil
}

func runNamespacePut(ctx context.Context, cmd *command.Invocation) error {
	usage, creating, yes := "NAME [flags]", cmd.Name() == "namespace create", new(false)
	if !creating {
		usage, yes = "[NAME] [flags]", lossFlag(cmd)
	}
	given := &waystationv1.NamespaceSettings{}
	read, limits := settingFlags(cmd.FlagSet, given), limitFlags(cmd.FlagSet, &given.Limits)
	if err := cmd.ParseFlags(usage); err != nil {
		return err
	}
	name, err := namespaceOperand(ctx, cmd.FlagSet, creating)
	if err != nil {
		return err
	}
	if err := cmp.Or(read(), limits()); err != nil {
		return err
	}
	if !creating && proto.Size(given) == 0 {
		return command.Usagef("namespace set: give a setting to change, such as --retention 2d: see --help")
	}
	if creating {
		_, err = cmd.Node.CreateNamespace(ctx, &waystationv1.CreateNamespaceRequest{Name: name, Settings: given})
	} else {
		err = changeSettings(cmd, *yes, func(acceptLoss bool) error {
			_, err := cmd.Node.UpdateNamespace(ctx, &waystationv1.UpdateNamespaceRequest{Name: name, Settings: given, AcceptLoss: acceptLoss})
			return err
		})
	}
	if err != nil && strings.HasPrefix(err.Error(), "namespace: ") { // the name was valid
		err = command.AsFailure(err)
	}
	if err != nil {
		return err
	}
	return showNamespace(ctx, cmd, name)
}

func runNamespaceShow(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseFlags("[NAME] [flags]"); err != nil {
		return err
	}
	name, err := namespaceOperand(ctx, cmd.FlagSet, false)
	if err != nil {
		return err
	}
	if cmd.NArg() == 0 {
		if err := cmd.Node.LearnNamespace(ctx); err != nil {
			return err
		}
		name = command.NamespaceOf(ctx) // now that of the key
	}
	return showNamespace(ctx, cmd, name)
}

func showNamespace(ctx context.Context, cmd *command.Invocation, name string) error {
	resp, err := cmd.Node.GetNamespace(ctx, &waystationv1.GetNamespaceRequest{Name: name})
	if err != nil {
		return err
	}
	return cmd.PrintTable(resp, func(w io.Writer) {
		fmt.Fprintf(w, "namespace\t%s\n", command.Printable(resp.GetNamespace().GetName()))
		fmt.Fprintf(w, "version\t%d\n", resp.GetNamespace().GetVersion())
		for _, s := range setting.Listed(resp.GetEffective()) {
			text := namespaceValue(s, resp.GetEffective())
			if s.IsZero(resp.GetNamespace().GetSettings()) && !s.IsZero(resp.GetEffective()) {
				text += " (the cluster's)"
			}
			fmt.Fprintf(w, "%s\t%s\n", s.GetLabel(), text)
		}
		if limits := resp.GetEffective().GetLimits(); limits != nil {
			fmt.Fprintf(w, "limits\t%s\n", limitsText(limits))
		}
		fmt.Fprintf(w, "groups\t%d\n", resp.GetGroups())
		fmt.Fprintf(w, "stored\t%s\n", storedInNamespace(resp))
	})
}

func namespaceValue(s setting.Setting, x *waystationv1.NamespaceSettings) string {
	return cmp.Or(s.Format(s.In(x)), s.GetRemovedBy())
}

func storedInNamespace(resp *waystationv1.GetNamespaceResponse) string {
	text := fmt.Sprintf("%s, %s", command.CountOf(resp.GetPackets(), "packet"), command.RoundedSize(resp.GetBytes()))
	dead, held := resp.GetDeadBytes(), resp.GetHeldBytes()
	if dead+held > 0 {
		text = fmt.Sprintf("%s in all: %s of %s", command.RoundedSize(resp.GetBytes()), command.CountOf(resp.GetPackets(), "packet"), command.RoundedSize(resp.GetBytes()-dead-held))
	}
	if dead > 0 {
		text += fmt.Sprintf(", and %s of dead letters and redriven packets", command.RoundedSize(dead))
	}
	if held > 0 {
		text += fmt.Sprintf(", and %s of states, checkpoints, timers and waiting sends", command.RoundedSize(held))
	}
	if n := len(resp.GetUnanswered()); n > 0 && resp.GetBytes()+resp.GetPackets() == 0 {
		text = fmt.Sprintf("an unknown number of packets, because %s did not answer", command.CountOf(uint64(n), "partition"))
	} else if n > 0 {
		text += fmt.Sprintf(", without %s that did not answer", command.CountOf(uint64(n), "partition"))
	}
	return text
}

func runNamespaceDelete(ctx context.Context, cmd *command.Invocation) error {
	yes := cmd.Bool("yes", false, "confirm the deletion, which cannot be undone; without it, only show what would be deleted")
	if err := cmd.ParseFlags("NAME --yes"); err != nil {
		return err
	}
	name, err := namespaceOperand(ctx, cmd.FlagSet, true)
	if err != nil {
		return err
	}
	if name == namespace.DefaultName {
		return command.Usagef("namespace delete: the default namespace cannot be deleted: delete or purge its groups instead")
	}
	resp, err := cmd.Node.GetNamespace(ctx, &waystationv1.GetNamespaceRequest{Name: name})
	if err != nil {
		return err
	}
	contents := fmt.Sprintf("%s; %s", command.CountOf(uint64(resp.GetGroups()), "group"), storedInNamespace(resp))
	effect := fmt.Sprintf("delete %s (%s) with its schedules, results and packet ids, and stop its workers and publishers", name, contents)
	if err := confirmDeletion(nsmeta.NewContext(ctx, name), cmd, "", effect, *yes); err != nil {
		return err
	}
	if _, err := cmd.Node.DeleteNamespace(ctx, &waystationv1.DeleteNamespaceRequest{Name: name}); err != nil {
		return err
	}
	return cmd.Printf(map[string]string{"deleted": name}, "deleted: %s (%s)\n", name, contents)
}

func runNamespaceList(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments"); err != nil {
		return err
	}
	all, err := command.AllPages(ctx, cmd.Node.ListNamespaces, &waystationv1.ListNamespacesRequest{})
	if err != nil {
		return err
	}
	return cmd.PrintTable(all, func(w io.Writer) { printNamespaceRows(w, all.GetNamespaces()) })
}

func printNamespaceRows(w io.Writer, list []*waystationv1.Namespace) {
	limited := slices.ContainsFunc(list, func(n *waystationv1.Namespace) bool { return n.GetSettings().GetLimits() != nil })
	columns := setting.Listed(&waystationv1.NamespaceSettings{})
	fmt.Fprint(w, "NAMESPACE")
	for _, s := range columns {
		fmt.Fprintf(w, "\t%s", strings.ToUpper(s.GetLabel()))
	}
	if limited {
		fmt.Fprint(w, "\tLIMITS")
	}
	for _, n := range list {
		fmt.Fprintf(w, "\n%s", command.Printable(n.GetName()))
		for _, s := range columns {
			fmt.Fprintf(w, "\t%s", namespaceValue(s, n.GetSettings()))
		}
		if limited {
			fmt.Fprintf(w, "\t%s", limitsBrief(n.GetSettings().GetLimits()))
		}
	}
	fmt.Fprintln(w)
}
