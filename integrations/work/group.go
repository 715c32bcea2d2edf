package work

import (
	"cmp"
	"context"
	"fmt"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/protocol/feature"
	"github.com/waystation/waystation/internal/protocol/filter"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// warnUnknownVariant warns that the worker gets no packets because its group has no such variant. A
// misspelt variant would otherwise look like an empty group. Errors are left for the worker itself
// to report.
func warnUnknownVariant(ctx context.Context, cmd *command.Invocation, group, variant string) {
	if variant == "" {
		return
	}
	defer cmd.Node.Close() // an idle connection would count against the connection limit
	g, err := command.FetchGroup(ctx, cmd.Node, group)
	if has := g.GetSettings().GetVariant(); err == nil && has != variant {
		fmt.Fprintf(cmd.Err, "waystation: work: this worker gets no packets until group %s has the variant %s (it has: %s): `%s`\n",
			command.Printable(group), command.Printable(variant), command.Printable(cmp.Or(has, "none")), command.GroupCommandLine(ctx, "set", group, " --variant "+command.ShellWord(variant+"=5%")))
	}
}

// checkLevelForWork warns at startup about flags that the cluster's feature level does not support. For --then-kind it returns an error
// instead: every settlement would be refused, so each packet would be processed again and again. A failed call to the node is ignored here,
// because the worker reports the problem later.
func (o *options) checkLevelForWork(ctx context.Context, cmd *command.Invocation) error {
	if o.thenKind == "" && !o.streamOutput && !o.holdGroup {
		return nil
	}
	defer cmd.Node.Close() // an idle connection would count against the connection limit
	r, _ := cmd.Node.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	const remedy = "update all nodes, and run `waystation upgrade`"
	switch level := r.GetFeatureLevel(); {
	case level == 0 || level >= feature.Superseding:
	case o.thenKind != "":
		return fmt.Errorf("work: --then-kind needs feature level %d, and the cluster has %d: %s", feature.Superseding, level, remedy)
	default:
		fmt.Fprintf(cmd.Err, "waystation: work: --stream-output and --hold-group have no effect below feature level %d, and the cluster has %d: %s\n", feature.Superseding, level, remedy)
	}
	return nil
}

// warnOwnNextPackets warns if the group would receive the packets that its own worker publishes with --then-kind. A
// failed call is ignored, because the worker reports the problem later.
func warnOwnNextPackets(ctx context.Context, cmd *command.Invocation, group, kind string) {
	if kind == "" {
		return
	}
	defer cmd.Node.Close() // an idle connection would count against the connection limit
	g, err := command.FetchGroup(ctx, cmd.Node, group)
	if f := (filter.Filter{Kinds: g.GetSettings().GetKinds()}); err == nil && f.TakesKind(kind) {
		fmt.Fprintf(cmd.Err, "waystation: work: group %s also takes the packets of --then-kind, so a chain ends only with empty output, or at the group's --max-depth. "+
			"To prevent that, use a group that was created with --kinds %s\n", command.Printable(group), command.ShellWord("!"+kind))
	}
}
