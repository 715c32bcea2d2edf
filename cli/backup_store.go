package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/backup/s3"
)

// storeFlags are the flags of the commands that use a store of backups.
type storeFlags struct {
	command              string
	endpoint, region, ca *string
	encryption, kmsKey   string // only `backup` has these flags
}

func addStoreFlags(set *pflag.FlagSet) storeFlags {
	return storeFlags{
		command:  set.Name(),
		endpoint: set.String("s3-endpoint", "", "`URL` of the S3-compatible service (default: AWS_ENDPOINT_URL_S3, else AWS_ENDPOINT_URL, else Amazon's)"),
		region:   set.String("s3-region", "", "`NAME` of the bucket's region (default: AWS_REGION, else AWS_DEFAULT_REGION, else us-east-1)"),
		ca:       set.String("s3-ca", "", "trust the CA in this PEM `FILE` for the service (default: AWS_CA_BUNDLE, else the system's CAs)"),
	}
}

// open returns the store at a folder or an s3:// URL, without contacting it. The caller must call done.
func (f storeFlags) open(s command.Streams, place string) (store backup.Store, done func(), err error) {
	if rest, ok := strings.CutPrefix(place, "s3://"); ok {
		return f.openBucket(s, rest)
	}
	switch {
	case place == "" || strings.Contains(place, "://") || strings.HasPrefix(strings.ToLower(place), "s3:"):
		return nil, nil, command.Usagef("%s: want a folder or s3://BUCKET/PREFIX as the store; a service's URL belongs in --s3-endpoint", f.command)
	case *f.endpoint+*f.region+*f.ca+f.encryption != "":
		return nil, nil, command.Usagef("%s: %s is a folder, so the --s3- flags do not apply: write s3://BUCKET/PREFIX", f.command, place)
	}
	err = command.ExpandPaths(f.command, &place)
	return backup.DirStore(place), func() {}, err
}

func (f storeFlags) openBucket(s command.Streams, place string) (store backup.Store, done func(), err error) {
	bucket, prefix, _ := strings.Cut(place, "/")
	if prefix = strings.TrimSuffix(prefix, "/"); prefix != "" && (!fs.ValidPath(prefix) || prefix == ".") {
		return nil, nil, command.Usagef("%s: the prefix %q has an empty part, . or ..", f.command, prefix)
	}
	cfg := s3.DefaultConfig()
	cfg.Bucket, cfg.Endpoint, cfg.Region = bucket, *f.endpoint, *f.region
	cfg.Encryption, cfg.KMSKeyID = f.encryption, f.kmsKey
	if err := cfg.ReadVariables(s.Variable); err != nil {
		return nil, nil, command.Usagef("%s: %v", f.command, err)
	}
	if file := cmp.Or(*f.ca, s.Variable("AWS_CA_BUNDLE")); file != "" {
		roots, err := pemfile.Certificates(file)
		if err != nil {
			return nil, nil, command.Usagef("%s: --s3-ca: %v", f.command, err)
		}
		cfg.RootCAs = pemfile.Pool(roots)
	}
	b, err := s3.New(cfg)
	if err != nil {
		return nil, nil, command.Usagef("%s: S3 %v", f.command, err)
	}
	return backup.BucketStore{Bucket: b, Prefix: prefix}, b.Close, nil
}

// refuseFlagsWithout returns a usage error if one of the named flags is given without the flag needed.
func refuseFlagsWithout(set *pflag.FlagSet, needed string, names ...string) error {
	for _, name := range names {
		if set.Changed(name) && !set.Changed(needed) {
			return command.Usagef("%s: --%s needs --%s", set.Name(), name, needed)
		}
	}
	return nil
}

// runBackups lists the backups in a store. It needs no running node.
func runBackups(ctx context.Context, cmd *command.Invocation) error {
	flags := addStoreFlags(cmd.FlagSet)
	if err := cmd.ParseOperands("STORE [flags]", 1, "want the folder or the s3://BUCKET/PREFIX that `backup --to` writes to"); err != nil {
		return err
	}
	store, done, err := flags.open(cmd.Streams, cmd.Arg(0))
	if err != nil {
		return err
	}
	defer done()
	list, err := backup.List(ctx, store)
	for _, e := range list {
		if backupState(e) == "unreadable" {
			fmt.Fprintf(cmd.Err, "waystation: backups: %s\n", command.Printable(e.Problem.Error()))
		}
	}
	switch {
	case err != nil:
		return fmt.Errorf("backups: %w", err)
	case cmd.JSON():
		return command.PrintJSONLines(cmd.Out, backupsJSON(list))
	case len(list) == 0:
		_, err = fmt.Fprintf(cmd.Out, "there are no backups in %s\n", store.Path("", ""))
		return err
	}
	return command.PrintTable(cmd.Out, func(w io.Writer) {
		fmt.Fprintln(w, "NAME\tSTARTED\tSTATE\tCLUSTER\tSIZE")
		for _, e := range list {
			cluster, size := "-", "-"
			if m := e.Manifest; m != nil {
				cluster, size = command.Printable(m.Cluster), command.RoundedSize(uint64(m.Bytes()))
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", e.Name, e.Start.Local().Format(time.DateTime), backupState(e), cluster, size)
		}
	})
}

func backupsJSON(list []backup.Entry) (lines []map[string]any) {
	for _, e := range list {
		m := cmp.Or(e.Manifest, &backup.Manifest{})
		lines = append(lines, map[string]any{
			"name": e.Name, "started_at": e.Start, "state": backupState(e),
			"cluster": m.Cluster, "cluster_id": m.ClusterID, "bytes": strconv.FormatInt(m.Bytes(), 10),
		})
	}
	return lines
}

func backupState(e backup.Entry) string {
	switch {
	case e.Problem == nil:
		return "complete"
	case errors.Is(e.Problem, backup.ErrIncomplete):
		return "incomplete"
	}
	return "unreadable"
}
