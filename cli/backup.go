package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/waystation/waystation/internal/command"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/backup"
)

// backupCommand is the command line of `backup`.
type backupCommand struct {
	*command.Invocation
	dir, to string // one of them is set
	store   storeFlags
	keep    backup.Retention
}

// runBackup writes a backup of the running cluster into a new folder, or adds one to a store.
func runBackup(ctx context.Context, cmd *command.Invocation) error {
	c, err := parseBackup(cmd)
	if err != nil {
		return err
	}
	var store backup.Store
	if c.to != "" {
		var done func()
		if store, done, err = c.store.open(cmd.Streams, c.to); err != nil {
			return err
		}
		defer done()
	}
	p := cmd.WithFailover(ctx, time.Minute)
	d, err := p.DescribeCluster(ctx, &waystationv1.DescribeClusterRequest{})
	if err != nil {
		return err
	}
	partitions := len(d.GetPartitions())
	if store != nil {
		return c.save(ctx, p, &backup.Job{Store: store, ClusterID: d.GetClusterId(), Start: time.Now()}, partitions)
	}
	m, err := backup.Write(ctx, c.dir, c.export, c.progress(partitions))
	if err != nil {
		return err
	}
	return c.report(m, c.dir, nil)
}

func parseBackup(cmd *command.Invocation) (*backupCommand, error) {
	c, fs := &backupCommand{Invocation: cmd}, cmd.FlagSet
	fs.StringVar(&c.to, "to", "", "add a backup to this `STORE`, a folder or s3://BUCKET/PREFIX, read it back, and record its time in the cluster")
	fs.IntVar(&c.keep.Count, "keep", 0, "keep the cluster's newest `N` backups in the store (default: all, unless --keep-for is given)")
	fs.DurationVar(&c.keep.Age, "keep-for", 0, "keep the cluster's backups that are younger than `DURATION`, beside those of --keep")
	c.store = addStoreFlags(fs)
	fs.StringVar(&c.store.encryption, "s3-sse", "", "have S3 encrypt with the method `NAME`: AES256, aws:kms or aws:kms:dsse (default: the bucket's)")
	fs.StringVar(&c.store.kmsKey, "s3-sse-kms-key-id", "", "`ID` or ARN of the KMS key for --s3-sse")
	if err := cmd.ParseFlags("(DIR | --to STORE) [flags]"); err != nil {
		return nil, err
	}
	c.dir = fs.Arg(0)
	switch {
	case fs.Changed("to") && (c.to == "" || fs.NArg() > 0), !fs.Changed("to") && fs.NArg() != 1:
		return nil, command.Usagef("backup: want one folder, which must be new or empty, or --to with a store")
	case strings.HasPrefix(c.dir, "s3://"):
		return nil, command.Usagef("backup: %s is not a folder: write --to %[1]s", c.dir)
	case fs.Changed("keep") && c.keep.Count < 1:
		return nil, command.Usagef("backup: --keep %d: want at least 1, or leave it out", c.keep.Count)
	case fs.Changed("keep-for") && c.keep.Age <= 0:
		return nil, command.Usagef("backup: --keep-for %v: want a duration such as 30d, or leave it out", c.keep.Age)
	case !slices.Contains([]string{"", "AES256", "aws:kms", "aws:kms:dsse"}, c.store.encryption):
		return nil, command.Usagef("backup: --s3-sse %q: want AES256, aws:kms or aws:kms:dsse", c.store.encryption)
	case c.store.kmsKey != "" && !strings.HasPrefix(c.store.encryption, "aws:kms"):
		return nil, command.Usagef("backup: --s3-sse-kms-key-id needs --s3-sse aws:kms or aws:kms:dsse")
	}
	return c, refuseFlagsWithout(fs, "to", "keep", "keep-for", "s3-endpoint", "s3-region", "s3-ca", "s3-sse")
}

func (c *backupCommand) progress(partitions int) func(backup.File) {
	progress, done := command.NewProgress(c.Err, "backup"), 0
	return func(backup.File) {
		done = min(done+1, partitions)
		progress.Printf("%d of %d partitions are written", done, partitions)
	}
}

// save adds a backup to the store, records it in the cluster, and then deletes old ones.
func (c *backupCommand) save(ctx context.Context, p waystationv1.WaystationClient, job *backup.Job, partitions int) error {
	m, err := job.Save(ctx, c.export, c.progress(partitions))
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, recordBackupTimeout)
	defer cancel()
	record := &waystationv1.RecordBackupRequest{StartedAt: timestamppb.New(job.Start)}
	if _, err := p.RecordBackup(limited, record); err != nil {
		fmt.Fprintf(c.Err, "waystation: backup: WARNING: the backup is complete, but the cluster's metrics do not show it: %v\n", err)
	}
	job.OnUnreadable = func(e backup.Entry) {
		fmt.Fprintf(c.Err, "waystation: backup: WARNING: %s stays until you delete it, because it is unreadable: %s\n", e.Name, command.Printable(e.Problem.Error()))
	}
	deleted, pruneErr := job.Prune(ctx, c.keep)
	bucket, inBucket := job.Store.(backup.BucketStore)
	versionsRemain := inBucket && len(deleted) > 0 && bucket.Bucket.VersionsRemain()
	err = c.report(m, job.Store.Path(job.Name(), ""), map[string]any{"name": job.Name(), "deleted": append([]string{}, deleted...), "versions_remain": versionsRemain})
	if err == nil && len(deleted) > 0 && !c.JSON() {
		text := "deleted: " + strings.Join(deleted, ", ")
		if versionsRemain {
			text += "\nthe bucket keeps the deleted files as old versions, until any lock has ended and a lifecycle rule removes them"
		}
		_, err = fmt.Fprintln(c.Out, text)
	}
	if pruneErr != nil {
		return fmt.Errorf("backup: the backup is complete, but older data was not deleted: %w", pruneErr)
	}
	return err
}

// recordBackupTimeout limits the attempts to record a backup, so that old ones are deleted even if
// the cluster has stopped meanwhile.
const recordBackupTimeout = time.Minute

// report prints the result. more has further fields for JSON.
func (c *backupCommand) report(m *backup.Manifest, folder string, more map[string]any) error {
	fields := map[string]any{
		"cluster": m.Cluster, "cluster_id": m.ClusterID, "partitions": m.Partitions, "bytes": strconv.FormatInt(m.Bytes(), 10), "folder": folder,
	}
	maps.Copy(fields, more)
	return c.Printf(fields, "cluster %s (%s): %d partitions, %d bytes in %s\n", m.Cluster, m.ClusterID, m.Partitions, m.Bytes(), folder)
}

// export is the source of a backup. If the node stops during an export, it reconnects and asks the
// backup to export that raft group again.
func (c *backupCommand) export(ctx context.Context, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
	err := exportGroup(ctx, c.Node, group, each)
	if _, unavailable := errors.AsType[*command.UnreachableError](err); !unavailable || ctx.Err() != nil {
		return err
	}
	c.Reconnect(ctx, err)
	return backup.ErrRetry
}

// exportGroup streams a raft group's records.
func exportGroup(ctx context.Context, n *command.Conn, group uint32, each func(*waystationv1.ExportGroupResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := n.ExportGroup(ctx, &waystationv1.ExportGroupRequest{Group: group})
	for err == nil {
		var r *waystationv1.ExportGroupResponse
		if r, err = stream.Recv(); err == nil {
			if err := each(r); err != nil {
				return err
			}
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return command.ExplainRPCError(err, n.Addr)
}
