package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/freeport"
	"github.com/waystation/waystation/internal/host"
)

// Config configures the servers.
type Config struct {
	// Dir is a folder for their files.
	Dir string
	// Nodes is the number of servers, and of replicas per stream.
	Nodes int
	// Fsync syncs each write before it is acknowledged. The server's default is every two minutes.
	Fsync bool
	// MessageBytes is the largest message, without its headers.
	MessageBytes int
}

// Cluster is one server or several.
type Cluster struct {
	servers []*process
	// urls of the servers, by their names.
	urls map[string]string
}

// Start starts the servers but does not wait until they answer: see Connect.
func Start(cfg Config) (*Cluster, error) {
	var ports []string
	for range 2 * cfg.Nodes {
		at, err := freeport.Addr()
		if err != nil {
			return nil, fmt.Errorf("find port: %w", err)
		}
		ports = append(ports, at)
	}
	clients, peers := ports[:cfg.Nodes], ports[cfg.Nodes:]
	c := &Cluster{urls: map[string]string{}}
	for i := range cfg.Nodes {
		name := fmt.Sprintf("n%d", i+1)
		file := filepath.Join(cfg.Dir, name+".conf")
		text := configuration(cfg, name, clients[i], peers[i], peers)
		c.urls[name] = "nats://" + clients[i]
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return nil, errors.Join(fmt.Errorf("write configuration: %w", err), c.Stop())
		}
		p, err := start(file)
		if err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		c.servers = append(c.servers, p)
	}
	return c, nil
}

// Stop ends all servers.
func (c *Cluster) Stop() error {
	var errs []error
	for _, p := range c.servers {
		errs = append(errs, p.stop())
	}
	return errors.Join(errs...)
}

// CPU returns the user plus system time of all servers so far. It returns false if the system does
// not report it.
func (c *Cluster) CPU() (sum time.Duration, ok bool) {
	for _, p := range c.servers {
		use, ok := host.ThisSystem().Process(p.cmd.Process.Pid)
		if !ok {
			return 0, false
		}
		sum += use.CPU
	}
	return sum, true
}

// headerBytes is more than a message's headers take. They count towards max_payload.
const headerBytes = 4096

// configuration returns a server's configuration file. Settings that are not being compared keep
// their defaults.
func configuration(cfg Config, name, client, peer string, peers []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "server_name: %s\nlisten: %q\nlog_file: %q\n", name, client, filepath.Join(cfg.Dir, name+".log"))
	if need := cfg.MessageBytes + headerBytes; need > server.MAX_PAYLOAD_SIZE {
		fmt.Fprintf(&b, "max_payload: %d\n", need)
	}
	fmt.Fprintf(&b, "jetstream {\n  store_dir: %q\n", filepath.Join(cfg.Dir, name))
	if cfg.Fsync {
		b.WriteString("  sync_interval: always\n")
	}
	b.WriteString("}\n")
	if cfg.Nodes > 1 {
		fmt.Fprintf(&b, "cluster {\n  name: compare\n  listen: %q\n  routes: [\n", peer)
		for _, p := range peers {
			fmt.Fprintf(&b, "    \"nats://%s\"\n", p)
		}
		b.WriteString("  ]\n}\n")
	}
	return b.String()
}

// retryDelay is the pause between two attempts while the servers start.
const retryDelay = 20 * time.Millisecond

// Connect connects to the named server, or to the first if name is empty. It retries until ctx
// ends.
func (c *Cluster) Connect(ctx context.Context, name string) (*nats.Conn, error) {
	name = cmp.Or(name, "n1")
	for {
		conn, err := nats.Connect(c.urls[name], nats.MaxReconnects(0))
		if err == nil {
			return conn, nil
		}
		if !cadence.Sleep(ctx, retryDelay) {
			return nil, fmt.Errorf("connect to server %s: %w", name, err)
		}
	}
}

// CreateStream creates a stream, retrying until the servers are ready, and returns the name of its
// leader.
func (c *Cluster) CreateStream(ctx context.Context, js jetstream.JetStream, cfg jetstream.StreamConfig) (string, error) {
	for {
		leader, err := createStream(ctx, js, cfg)
		if err == nil {
			return leader, nil
		}
		if !cadence.Sleep(ctx, retryDelay) {
			return "", fmt.Errorf("create stream: %w", err)
		}
	}
}

func createStream(ctx context.Context, js jetstream.JetStream, cfg jetstream.StreamConfig) (string, error) {
	// Until the servers have found each other, a request gets no answer.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	stream, err := js.CreateOrUpdateStream(ctx, cfg)
	if err != nil {
		return "", err
	}
	cluster := stream.CachedInfo().Cluster
	switch {
	case cfg.Replicas <= 1:
		return "n1", nil
	case cluster == nil || cluster.Leader == "" || len(cluster.Replicas) != cfg.Replicas-1:
		return "", errors.New("no leader yet")
	}
	return cluster.Leader, nil
}
