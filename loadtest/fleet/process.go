package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/freeport"
)

// NodeArgument is the first argument that makes this program run as a node. The second argument is
// the node's Spec as JSON.
const NodeArgument = "node-process"

// Spec configures a node process.
type Spec struct {
	Site
	Name, Cluster, DataDir, Zone string
	// Join is the value of --join: "none", or gossip addresses.
	Join string
	// Replication is the number of replicas per partition.
	Replication int
	// Partitions is the number of partitions of a new cluster. 0 means the default.
	Partitions int
	// Lossy makes a kill lose unsynced data. Seed decides which data is lost.
	Lossy bool
	Seed  uint64
	// HaltsInSplits makes the node log through HaltInSplits.
	HaltsInSplits bool
	// LogBytes, if not 0, limits the node's raft logs.
	LogBytes int64
	// Flags holds command-line flags, for programs that start their nodes through the command line. The load test does not use it.
	Flags []string
}

// Loopback reports whether the node listens on loopback only.
func (s *Spec) Loopback() bool { return s.GossipKeyFile == "" }

// Addresses are where a node listens.
type Addresses struct {
	GRPC   string `json:"grpc"`
	HTTP   string `json:"http"`
	Gossip string `json:"gossip"`
	Peer   string `json:"peer"`
}

// AnyPort returns free loopback ports that stay free while a killed node is down.
func AnyPort() Addresses {
	return Addresses{GRPC: anyPort(), HTTP: anyPort(), Gossip: anyPort(), Peer: anyPort()}
}

func anyPort() string {
	at, err := freeport.Addr()
	if err != nil {
		return "127.0.0.1:0" // let the system choose
	}
	return at
}

// update copies the non-empty addresses of known. A listener that is turned off has no address.
func (a *Addresses) update(known Addresses) {
	a.GRPC, a.HTTP = cmp.Or(known.GRPC, a.GRPC), cmp.Or(known.HTTP, a.HTTP)
	a.Gossip, a.Peer = cmp.Or(known.Gossip, a.Gossip), cmp.Or(known.Peer, a.Peer)
}

// process is one operating-system process of a node.
type process struct {
	cmd *exec.Cmd
	// stdin stays open while this program runs; the node stops when it is closed.
	stdin io.WriteCloser
	// done is closed when the process has exited. err is then its exit status.
	done chan struct{}
	err  error
}

// spawn starts the process, and does not wait for it.
func spawn(spec Spec, log *os.File) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("start node: %w", err)
	}
	arg, err := json.Marshal(spec)
	if err != nil {
		return nil, fmt.Errorf("start node: %w", err)
	}
	p := &process{cmd: exec.Command(self, NodeArgument, string(arg)), done: make(chan struct{})} //nolint:gosec // itself
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = ownProcessGroup()
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start node: %w", err)
	}
	if err := startIn(spec.namespace, p.cmd); err != nil {
		return nil, fmt.Errorf("start node: %w", err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// kill kills the process and waits for its exit.
func (p *process) kill() {
	// Kill fails only if the process has already exited.
	_ = p.cmd.Process.Kill()
	<-p.done
}

// errExitedEarly means that a process exited before it was ready.
var errExitedEarly = errors.New("ended before it was ready")

// waitReady waits until the process serves, and returns its addresses.
func (p *process) waitReady(ctx context.Context, dataDir string) (Addresses, error) {
	for {
		if addresses, ok := p.endpoints(dataDir); ok && isReady(ctx, addresses.HTTP) {
			return addresses, nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-p.done:
			return Addresses{}, errExitedEarly
		case <-ctx.Done():
			return Addresses{}, fmt.Errorf("wait for readiness: %w", context.Cause(ctx))
		}
	}
}

// endpoints reads the addresses from endpoints.json, if this process wrote the file.
func (p *process) endpoints(dataDir string) (Addresses, bool) {
	b, err := os.ReadFile(filepath.Join(dataDir, "endpoints.json"))
	if err != nil {
		return Addresses{}, false
	}
	var file struct {
		PID       int       `json:"pid"`
		Addresses Addresses `json:"addresses"`
	}
	if err := json.Unmarshal(b, &file); err != nil || file.PID != p.pid() {
		return Addresses{}, false
	}
	return file.Addresses, true
}

// isReady reports whether a node serves. Its replicas may still be catching up, which the scenarios measure separately.
func isReady(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	resp, err := new(credential.Config).Get(ctx, address, "/readyz", nil, nil) // needs neither a key nor TLS
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	var health struct {
		Reason string `json:"reason"`
	}
	return resp.StatusCode == http.StatusOK || json.NewDecoder(resp.Body).Decode(&health) == nil && strings.HasPrefix(health.Reason, "catching up")
}
