package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/owner"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
)

// restoreCommand is the command line of `restore`.
type restoreCommand struct {
	*command.Invocation
	backup.RestoreOptions
	source string // the backup's folder, or with from its name in the store
	store  storeFlags

	from, onlyOn string
	ifEmpty      bool
	peers        []string
}

// runRestore creates a data folder from a backup. It needs no running node.
func runRestore(ctx context.Context, cmd *command.Invocation) (err error) {
	c, err := parseRestore(cmd)
	if err != nil {
		return err
	}
	keepOwner := owner.Keep(c.DataDir)
	defer func() { err = errors.Join(err, keepOwner()) }()
	why, err := c.reasonToSkip(ctx)
	if err != nil {
		return err
	}
	if why != "" {
		return c.Printf(map[string]any{"restored": false, "reason": why, "node": c.RestoreOptions.Node, "data_dir": c.DataDir}, "nothing to restore: %s\n", why)
	}
	if c.from != "" {
		return c.restoreFromStore(ctx)
	}
	restored, err := backup.Restore(ctx, c.source, c.RestoreOptions)
	if err != nil {
		return err
	}
	return c.report(&restored, nil)
}

func parseRestore(cmd *command.Invocation) (*restoreCommand, error) {
	c, set := &restoreCommand{Invocation: cmd}, cmd.FlagSet
	set.StringVar(&c.DataDir, "data-dir", "", "data folder `DIR` of the new node; it must be new or empty")
	set.StringVar(&c.RestoreOptions.Node, "name", "", "`NAME` of the new node (default: the host name)")
	set.DurationVar(&c.Retention, "retention", 0, "the new cluster keeps packets for `DURATION`, and dead letters at least that long (default: as in the old cluster)")
	set.StringVar(&c.Cluster, "cluster-name", "", "`NAME` of the new cluster (default: that of the old cluster)")
	set.IntVar(&c.Partitions, "partitions", 0, "the new cluster has `N` partitions: the backup's number, doubled one or more times (default: as in the old cluster)")
	set.Uint64Var(&c.AboveSequence, "above-sequence", 0, "new sequences are above `N`; if you restored or recovered since this backup, give a sequence of the last such cluster")
	set.StringVar(&c.from, "from", "", "restore from this `STORE`, a folder or s3://BUCKET/PREFIX; BACKUP is then a name in it (default: the newest complete backup)")
	c.store = addStoreFlags(set)
	set.BoolVar(&c.ifEmpty, "if-empty", false, "do nothing if the data folder holds a node already")
	set.StringVar(&c.onlyOn, "only-on", "", "do nothing unless the new node has this `NAME`")
	set.StringSliceVar(&c.peers, "peers", nil, "comma-separated `LIST` of the other nodes' HTTP addresses: wait until all of them wait to join, and do nothing if one belongs to a cluster")
	if err := cmd.ParseFlags("(BACKUP | --from STORE [BACKUP]) --data-dir DIR [flags]"); err != nil {
		return nil, err
	}
	c.source, c.RestoreOptions.Node = set.Arg(0), cmp.Or(c.RestoreOptions.Node, config.HostName())
	c.Logger = slog.New(slog.NewTextHandler(c.Err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if err := c.validate(set); err != nil {
		return nil, err
	}
	return c, command.ExpandPaths("restore", &c.source, &c.DataDir)
}

func (c *restoreCommand) validate(set *pflag.FlagSet) error {
	for _, name := range []string{"from", "only-on", "peers", "cluster-name"} {
		if value := set.Lookup(name).Value.String(); set.Changed(name) && (value == "" || value == "[]") {
			return command.Usagef("restore: --%s has no value: give one, or leave it out", name)
		}
	}
	if set.NArg() > 1 || set.NArg() == 0 && c.from == "" || c.DataDir == "" {
		return command.Usagef("restore: want the backup's folder or --from, and --data-dir with a new folder")
	}
	if c.from == "" && strings.HasPrefix(c.source, "s3://") {
		return command.Usagef("restore: %s is not a folder: write --from %[1]s", c.source)
	}
	if c.from != "" && set.NArg() == 1 && (!fs.ValidPath(c.source) || strings.ContainsAny(c.source, `/\`)) {
		return command.Usagef("restore: %q is not the name of a backup: `backups %s` lists them", c.source, c.from)
	}
	for _, addr := range c.peers {
		if _, _, err := net.SplitHostPort(addr); err != nil || strings.Contains(addr, "/") {
			return command.Usagef("restore: --peers %q: want HOST:PORT, such as 10.0.0.8:7401", addr)
		}
	}
	if c.AboveSequence > backup.MaxAboveSequence {
		return command.Usagef("restore: --above-sequence %d is too high: give the sequence from a receipt or a delivery", c.AboveSequence)
	}
	if set.Changed("partitions") && c.Partitions < 1 {
		return command.Usagef("restore: --partitions %d: want the backup's number doubled one or more times, or leave it out", c.Partitions)
	}
	if c.Cluster != "" && !config.ValidClusterName(c.Cluster) {
		return command.Usagef("restore: --cluster-name %q: want 1 to 64 printable characters", c.Cluster)
	}
	return cmp.Or(checkRetention(set, c.Retention), refuseFlagsWithout(set, "from", "s3-endpoint", "s3-region", "s3-ca", "if-empty", "only-on", "peers"))
}

func (c *restoreCommand) restoreFromStore(ctx context.Context) error {
	store, done, err := c.store.open(c.Streams, c.from)
	if err != nil {
		return err
	}
	defer done()
	name := c.source
	if name == "" {
		if name, err = backup.Newest(ctx, store, time.Now()); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
	}
	fmt.Fprintf(c.Err, "waystation: restore: reading %s\n", store.Path(name, ""))
	restored, err := backup.RestoreFrom(ctx, store, name, c.RestoreOptions)
	if err != nil {
		return err
	}
	return c.report(&restored, map[string]any{"restored": true, "backup": name})
}

// reasonToSkip returns why there is nothing to restore, or "". It does not touch the store, so a
// node can start again after the store or its credentials were deleted.
func (c *restoreCommand) reasonToSkip(ctx context.Context) (string, error) {
	if c.onlyOn != "" && c.onlyOn != c.RestoreOptions.Node {
		return fmt.Sprintf("this is node %s, and only %s restores", c.RestoreOptions.Node, c.onlyOn), nil
	}
	switch completed, err := backup.Resume(c.DataDir); {
	case err != nil:
		return "", err
	case completed && !c.ifEmpty: // that restore may have used another backup, or other flags
		return "", fmt.Errorf("restore: %s holds the node of an earlier restore, which was interrupted in its last step and is now complete: "+
			"start that node, or name a new --data-dir", c.DataDir)
	case completed:
		return "an earlier restore into " + c.DataDir + " was interrupted in its last step, and is now complete", nil
	case c.ifEmpty && backup.HoldsNode(c.DataDir):
		return c.DataDir + " holds a node already", nil
	}
	progress := command.NewProgress(c.Err, "restore")
	progress.Last = time.Time{} // print the first reason at once
	member, err := backup.AwaitPeers(ctx, c.peers, func(why error) { progress.Printf("waiting for the other nodes: %v", why) })
	if err != nil {
		return "", fmt.Errorf("restore: --peers: %w", err)
	}
	if member != "" {
		return "the node at " + member + " belongs to a cluster, which this node can join", nil
	}
	return "", nil
}

// report prints the result. more has further fields for JSON.
func (c *restoreCommand) report(r *backup.Restored, more map[string]any) error {
	if r.SendsWithoutCut {
		fmt.Fprintln(c.Err, "waystation: restore: WARNING: sends may be lost or repeated, because a `backup` command of 0.5.0 or earlier copied each partition at its own moment. "+
			"Restore a backup from a newer command, or check sums across repositories. Then update the command that takes your backups")
	}
	if c.JSON() {
		fields := map[string]any{
			"cluster": r.Name, "cluster_id": r.ID.String(), "node": c.RestoreOptions.Node, "data_dir": c.DataDir,
			"expiring_packets": r.Packets, "expiring_dead_letters": r.Dead, "keys": listJSON(r.Keys), "rules": listJSON(r.Rules),
		}
		if r.Timers > 0 {
			fields["held_timers"] = r.Timers
		}
		maps.Copy(fields, more)
		return command.PrintJSON(c.Out, fields)
	}
	_, err := fmt.Fprintf(c.Out, "%s holds node %s, the only one of the new cluster %s (%s): start it with --data-dir %s\n", c.DataDir, c.RestoreOptions.Node, r.Name, r.ID, c.DataDir)
	if c.AboveSequence == 0 {
		fmt.Fprintln(c.Out, "If a cluster that was restored or recovered after this backup has accepted packets, restore with --above-sequence instead. Otherwise its sequences are used again.")
	}
	warnOverdue(c.Err, "restore", "again into another folder", &r.Overdue)
	if err == nil && len(r.Keys) > 0 {
		fmt.Fprint(c.Out, "\nThe keys below are valid in the new cluster. If you revoked or rotated one of them after the backup, do that again.\n"+
			"If the old cluster is still in use, rotate all of them: each key now works in both clusters.\n\n")
		err = printKeys(c.Out, r.Keys)
	}
	return cmp.Or(err, printRestoredRules(c.Out, r.Rules))
}
