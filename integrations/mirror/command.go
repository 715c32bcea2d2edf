package mirror

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/work"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/namespace"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

type options struct {
	to, group     string
	toNamespace   string
	concurrency   int
	refusals      Refusals
	exitWhenEmpty bool
	skipMirrored  bool
	packetsOnly   bool
	held          heldWatcher
}

func addFlags(fs *pflag.FlagSet) *options {
	o := &options{}
	fs.StringVar(&o.to, "to", "", "`ADDR` of a node of the target cluster, or several separated by commas (required)")
	fs.StringVar(&o.toNamespace, "to-namespace", "", "`NAME` of the namespace in the target cluster, which may then be the same cluster (default: that of the target's key, else as --namespace)")
	fs.StringVar(&o.group, "group", "", "`GROUP` that stores the mirror's progress; created if missing (default: one for each target)")
	fs.IntVar(&o.concurrency, "concurrency", 64, "forward up to `N` repositories at a time, and hold up to 16 times as many packets; raise it for a distant target")
	fs.BoolVar(&o.skipMirrored, "skip-mirrored", false, "skip all packets that a mirror has brought to the source, not only those from the target; for clusters that mirror each other")
	fs.BoolVar(&o.packetsOnly, "packets-only", false, "also forward the repositories of stateful groups, although the target gets none of their states, waiting timers and waiting sends")
	fs.BoolVar(&o.exitWhenEmpty, "exit-when-empty", false, "exit once nothing is left to forward; exit code 1 if dead letters block packets, or timers wait")
	command.CredentialFlags(fs, "to-", " for the target")
	return o
}

// mirrorPrefix starts the default name of a mirror's group.
const mirrorPrefix = "mirror-"

// A batch is a group of packets from one repository that share one round trip to the target cluster. maxMirrorBatch is
// the largest batch size that a consumer group allows.
const minMirrorBatch, maxMirrorBatch = 128, 1024

// credit returns how many packets the mirror holds at most.
func (o *options) credit() int { return max(16*o.concurrency, minMirrorBatch) }

// batch returns the batch size: about an eighth of the packets that the mirror may hold. If a repository is full on the target, its
// batch may wait for a long time. Batches of other repositories need room meanwhile.
func (o *options) batch() int { return min(max(o.credit()/8, minMirrorBatch), maxMirrorBatch) }

// Run forwards one cluster's packets to another until it is stopped.
func Run(ctx context.Context, cmd *command.Invocation) error {
	o := addFlags(cmd.FlagSet)
	if err := cmd.ParseFlags("--to ADDR [flags]"); err != nil {
		return err
	}
	switch {
	case o.to == "":
		return command.Usagef("mirror: --to is required: a node of the cluster that packets are forwarded to")
	case cmd.NArg() > 0:
		return command.Usagef("mirror: unknown argument %q", cmd.Arg(0))
	case o.concurrency < 1:
		return command.Usagef("mirror: --concurrency must be at least 1")
	}
	if err := namespace.CheckName(cmp.Or(o.toNamespace, namespace.DefaultName)); err != nil {
		return command.Usagef("mirror: --to-namespace %v", err)
	}
	drain, _, stop := work.DrainThenKill(ctx, cmd.Err, "draining: finishing the packets in flight")
	defer stop()
	source, err := command.DialWithNamespace(drain, cmd.Streams, cmd.Addr)
	if err != nil {
		return err
	}
	defer source.Close()
	toTarget := command.WithCredentials(drain, cmd.RawArgs, "to-") // the source's key is never sent to the target
	if err := command.CredentialsOf(toTarget).Load(cmd.Streams, o.to); err != nil {
		return err
	}
	target, err := o.dialTarget(toTarget, cmd, command.NamespaceOf(ctx))
	if err != nil {
		return targetError(err)
	}
	defer target.Close()
	r := &work.EmptyWatcher{Client: source, NamespaceArg: command.NamespaceArg(ctx), Stderr: cmd.Err, IsQuiet: o.held.isQuiet}
	m, err := o.newMirror(drain, cmd, source, target, r)
	if err != nil {
		return err
	}
	if o.exitWhenEmpty {
		defer command.InBackground(drain, r.Watch)()
	}
	p := &progress{source: source, target: target, group: r.Group, stats: m.Stats, stderr: cmd.Err}
	defer command.InBackground(drain, p.watch)()
	if err = m.Run(drain); client.ErrorCode(err) == client.CodeNotFound {
		err = &command.HintedError{Cause: err, Text: fmt.Sprintf("the source no longer has the group %s with the mirror's progress: the group, its namespace or the cluster was deleted. "+
			"To forward from a source that was created again, restart the mirror before other workers start there", command.Printable(r.Group))}
	}
	if err != nil && drain.Err() == nil {
		return fmt.Errorf("mirror: %w", err)
	}
	if err := o.printStats(cmd, m.Stats()); err != nil {
		return err
	}
	if err = cmp.Or(r.ExitError(), refusalError(r.Exited(), r.Group, m.Stats())); err == nil && r.Exited() {
		warnOfDeadLetters(ctx, r)
		err = o.held.exitError()
	}
	return err
}

// warnOfDeadLetters reports the dead letters that block nothing, such as expired packets. The target lacks them.
func warnOfDeadLetters(ctx context.Context, r *work.EmptyWatcher) {
	ctx, cancel := context.WithTimeout(ctx, command.ProbeTimeout)
	defer cancel()
	if n, _ := r.Client.GroupBacklog(ctx, r.Group); n.Dead > 0 {
		fmt.Fprintf(r.Stderr, "waystation: mirror: %d packets were not forwarded, because they are dead letters: see `dead list --group %s%s`\n",
			n.Dead, command.ShellWord(r.Group), r.NamespaceArg)
	}
}

// dialTarget connects to the target cluster. Without --to-namespace, it uses the namespace of the target's key, or else the source's namespace.
func (o *options) dialTarget(ctx context.Context, cmd *command.Invocation, from string) (*client.Client, error) {
	dial := func(name string) (*client.Client, error) {
		notifier := &command.RefusalNotifier{Stderr: cmd.Err, Command: "mirror: the target"}
		return command.DialWithNamespace(command.WithNamespace(ctx, name), cmd.Streams, o.to, append(o.refusals.Options(), client.WithWindow(o.credit()), notifier.Option())...)
	}
	if o.toNamespace != "" || command.CredentialsOf(ctx).Key == nil {
		return dial(cmp.Or(o.toNamespace, from))
	}
	ofKey, err := dial("")
	if err != nil || ofKey.Namespace() != namespace.DefaultName || from == namespace.DefaultName {
		return ofKey, err
	}
	// A node reports "default" both for a key of the default namespace and for a key of all namespaces. So try the source's namespace first.
	same, err := dial(from)
	if err == nil {
		if _, err = ID(ctx, same); err != nil {
			_ = same.Close()
		}
	}
	if code := client.ErrorCode(err); code == client.CodeNotFound || code == client.CodePermissionDenied {
		fmt.Fprintf(cmd.Err, "waystation: mirror: forwarding into the namespace default, because the target's key reaches no namespace %s there; --to-namespace chooses one\n", from)
		return ofKey, nil
	}
	_ = ofKey.Close()
	return same, err
}

// targetError says that an error concerns the target. A node's remedy names the flags for the source, so
// they are replaced.
func targetError(err error) error {
	forTarget := strings.NewReplacer(
		option.KeyVariable, option.TargetVariable(option.KeyVariable), "--key-file", "--to-key-file", "--tls-ca", "--to-tls-ca", "(or --tls,", "(or --to-tls,",
		"--tls-client-cert", "--to-tls-client-cert", "--tls-client-key", "--to-tls-client-key",
	)
	return &command.HintedError{Cause: err, Text: "--to: " + forTarget.Replace(err.Error())}
}

// refusalError returns an error if the mirror ended because of --exit-when-empty, and the target has refused packets. This check is
// needed when the source's nodes cannot report how many packets remain.
func refusalError(exited bool, group string, x Stats) error {
	if exited && x.Refused > 0 {
		return fmt.Errorf("mirror: the target refused %d packets: see `dead list --group %s`", x.Refused, command.ShellWord(group))
	}
	return nil
}

func (o *options) newMirror(ctx context.Context, cmd *command.Invocation, source, target *client.Client, r *work.EmptyWatcher) (*Mirror, error) {
	from, sourceCluster, err := identify(ctx, source)
	if err != nil {
		return nil, err
	}
	to, targetCluster, err := identify(ctx, target)
	if err != nil {
		return nil, targetError(err)
	}
	group := cmp.Or(o.group, mirrorPrefix+to)
	r.Group = group
	logger := slog.New(slog.NewTextHandler(cmd.Err, nil))
	options := []client.WorkOption{
		client.WithConcurrency(o.concurrency), client.WithMaxBatch(o.batch()), client.WithCredit(o.credit()),
		client.WithExistingGroup(), // a group that the worker created would not block at a dead letter
	}
	if o.exitWhenEmpty {
		options = append(options, client.WithExitWhenEmpty(work.EmptyExitDelay), client.WithExitIf(r.EmptySince))
	}
	cfg := Config{
		Source: source, Target: target, SourceID: from, TargetID: to, SourceCluster: sourceCluster, TargetCluster: targetCluster,
		Group: group, SkipMirrored: o.skipMirrored, Refusals: &o.refusals, Options: options, Logger: logger,
	}
	if o.held.source = cmd.Node.SharedClient(); !o.packetsOnly {
		cfg.IsStateful = o.held.isStateful
	}
	m, err := New(cfg)
	if err == nil {
		err = ensureMirrorGroup(ctx, cmd, group)
	}
	if err == nil && (!o.packetsOnly || o.exitWhenEmpty) { // fail now if the source cannot answer
		_, err = o.held.isStateful(ctx, "")
	}
	return m, err
}

// ensureMirrorGroup creates the mirror's group, or checks that the existing group has the order
// policy block. With another policy, later packets would overtake a packet that the target refuses.
func ensureMirrorGroup(ctx context.Context, cmd *command.Invocation, group string) error {
	groups, err := cmd.Node.ListGroups(ctx, &waystationv1.ListGroupsRequest{})
	if err != nil {
		return err
	}
	if g := command.FindGroup(groups.GetGroups(), group); g != nil {
		if policy := g.GetSettings().GetOrderPolicy(); policy != "block" {
			return fmt.Errorf("group %q has the order policy %s, so packets could overtake a dead letter: `%s`, or name another --group",
				group, policy, command.GroupCommandLine(ctx, "set", group, " --order-policy block"))
		}
		return nil
	}
	attempts, batch, policy := uint32(1000), uint32(maxMirrorBatch), "block"
	_, err = cmd.Node.CreateGroup(ctx, &waystationv1.CreateGroupRequest{Name: group, Settings: &waystationv1.GroupSettings{
		OrderPolicy: &policy, MaxAttempts: &attempts, MaxBatch: &batch,
		BackoffBase: durationpb.New(100 * time.Millisecond), BackoffMax: durationpb.New(10 * time.Second),
	}})
	if err == nil {
		warnNewMirrorGroup(ctx, cmd.Err, group, groups.GetGroups())
	} else if command.CredentialsOf(ctx).Key != nil {
		err = fmt.Errorf("mirror: %w; with an admin's key, run `group create %s --order-policy block --max-attempts %d --backoff-base 100ms --backoff-max 10s --max-batch %d`", err, command.ShellWord(group), attempts, batch)
	}
	return err
}

func (o *options) printStats(cmd *command.Invocation, x Stats) error {
	if cmd.JSON() {
		return command.PrintJSON(cmd.Out, x)
	}
	skipped := "from the target itself"
	if o.skipMirrored {
		skipped = "from it or another cluster"
	}
	fmt.Fprintf(cmd.Out, "forwarded: %d, of which the target had %d; %s: %d; refused by it: %d\n",
		x.Forwarded, x.Duplicates, skipped, x.Skipped, x.Refused)
	if x.Incomplete > 0 {
		fmt.Fprintf(cmd.Out, "repositories whose earlier packets the target has not got: %d\n", x.Incomplete)
	}
	return nil
}

// warnNewMirrorGroup explains which packets a new mirror does not forward, and names the groups of
// other mirrors.
func warnNewMirrorGroup(ctx context.Context, stderr io.Writer, group string, groups []*waystationv1.Group) {
	fmt.Fprintf(stderr, "waystation: mirror: group %s is new: it starts at the earliest stored packet; packets that all groups had settled before are gone, and the target does not get them\n", command.Printable(group))
	for _, g := range groups {
		if name := g.GetName(); strings.HasPrefix(name, mirrorPrefix) && name != group {
			fmt.Fprintf(stderr, "waystation: mirror: group %s belongs to another target, and packets are kept for it: if that cluster no longer exists, `%s`\n",
				command.Printable(name), command.GroupCommandLine(ctx, "delete", name, " --yes"))
		}
	}
}
