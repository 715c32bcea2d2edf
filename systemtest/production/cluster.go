// Package production starts production-like clusters for system tests (see docs/internals/testing.md). A cluster has three node
// processes that require keys and TLS. The cluster has been restarted once, and has a namespace other than "default".
//
// The nodes are copies of the calling program, so its main function or TestMain must begin with [RunIfNode].
package production

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/loadtest/fleet"
	"github.com/waystation/waystation/node/program"
)

// Nodes is the number of nodes in a cluster.
const Nodes = 3

const diskReserve = "1MiB"

// Clusters that are started in the same folder share these files.
const (
	caFile       = "node-ca.pem"
	adminKeyFile = "admin.key"
)

// Cluster is a running test cluster. It is safe for concurrent use. Tests that share a cluster use separate namespaces.
type Cluster struct {
	*fleet.Fleet
	// Root is the administrator of the whole cluster.
	Root User
	// Team is the administrator of a namespace that was created before the restart.
	Team User

	dir   string
	names atomic.Int64
}

// Start starts a cluster that keeps its files in dir. It creates a namespace and its key, and then
// kills and restarts all nodes. The given flags are passed to each node. The caller must call Stop.
func Start(ctx context.Context, dir string, flags ...string) (*Cluster, error) {
	if err := createSecrets(ctx, dir); err != nil {
		return nil, err
	}
	return startWithSecrets(ctx, dir, flags)
}

func createSecrets(ctx context.Context, dir string) error {
	for _, line := range []string{"cert ca", "cert node node"} {
		if _, err := run(ctx, append(strings.Fields(line), "--dir", dir)); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, adminKeyFile), []byte(apikey.New()), 0o600)
}

func startWithSecrets(ctx context.Context, dir string, flags []string) (_ *Cluster, err error) {
	file := func(name string) string { return filepath.Join(dir, name) }
	c, cfg := &Cluster{}, fleet.Config{Nodes: Nodes, Network: fleet.Loopback()}
	if cfg.Admin.Key, err = credential.KeyFile(file(adminKeyFile)); err != nil {
		return nil, err
	}
	if err := cfg.Admin.LoadTLS(file(caFile), "", ""); err != nil {
		return nil, err
	}
	if c.dir, err = os.MkdirTemp(dir, "cluster-"); err != nil {
		return nil, err
	}
	cert, key := file("node.pem"), file("node-key.pem")
	cfg.Dir, cfg.Spec = c.dir, fleet.Spec{Cluster: filepath.Base(c.dir), Replication: Nodes, Flags: append([]string{
		"--require-keys", "--admin-key-file", file(adminKeyFile), "--tls-cert", cert, "--tls-key", key,
		"--peer-cert", cert, "--peer-key", key, "--peer-ca", file(caFile), "--gossip-key-file", file("gossip.key"),
		"--disk-reserve", diskReserve,
	}, flags...)}
	if c.Fleet, err = fleet.Start(ctx, cfg); err != nil {
		return nil, err
	}
	c.Root = User{GRPC: c.Targets(), HTTP: c.HTTPAddresses(), CA: file(caFile), Key: cfg.Admin.Key(), KeyFile: file(adminKeyFile), cluster: c}
	if c.Team, err = c.NewTeam(ctx); err == nil {
		c.KillAll()
		err = c.RestartKilled(ctx)
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// restartWithReserve restarts all nodes with another --disk-reserve.
func (c *Cluster) restartWithReserve(ctx context.Context, reserve string) error {
	c.KillAll()
	c.SetFlag("--disk-reserve", reserve)
	return c.RestartKilled(ctx)
}

// NewTeam creates a namespace, and returns its administrator.
func (c *Cluster) NewTeam(ctx context.Context) (User, error) {
	creator := c.Root
	creator.Namespace = fmt.Sprint("team-", c.names.Add(1))
	if _, err := creator.Run(ctx, "namespace", "create", creator.Namespace); err != nil {
		return User{}, err
	}
	return creator.NewKey(ctx, "--allow", "admin")
}

// RunIfNode runs a node and exits, if this process was started as a node. The node stops when its standard input
// is closed, so it does not outlive its test.
func RunIfNode() {
	if len(os.Args) != 3 || os.Args[1] != fleet.NodeArgument {
		return
	}
	var spec fleet.Spec
	if err := json.Unmarshal([]byte(os.Args[2]), &spec); err != nil {
		log.Fatalf("read the node's settings: %v", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // a read error is treated like the end of the input
		stop()
	}()
	at := spec.Addresses
	os.Exit(program.Run(ctx, nil, os.Stderr, os.Stderr, slices.Concat([]string{
		"--name", spec.Name, "--cluster-name", spec.Cluster, "--data-dir", spec.DataDir, "--join", spec.Join,
		"--listen", at.GRPC, "--http", at.HTTP, "--gossip", at.Gossip, "--peer", at.Peer,
	}, spec.Flags)))
}

// run runs a command line in this process, and returns its combined standard output and standard error.
// After a success with --output json it returns only the JSON, because a slow node can cause a warning.
func run(ctx context.Context, args []string) (string, error) {
	var out, stdout testkit.Buffer
	if code := program.Run(ctx, strings.NewReader(""), io.MultiWriter(&out, &stdout), &out, args); code != 0 {
		return out.String(), fmt.Errorf("waystation %q: exit code %d: %s", args, code, out.String())
	}
	if strings.Contains(strings.Join(args, " "), "--output json") {
		return stdout.String(), nil
	}
	return out.String(), nil
}
