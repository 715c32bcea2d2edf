package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/waystation/waystation/internal/atomicfile"
)

// NodeInfo describes a running node to the other nodes on its machine. It is stored in the Home as
// JSON, in the node file.
type NodeInfo struct {
	PID  int    `json:"pid"`
	Host string `json:"host"`
	// Cluster is the configured cluster name. ClusterID is empty until the node belongs to a
	// cluster.
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	Name      string `json:"name"`
	DataDir   string `json:"data_dir"` // absolute
	// The addresses are host:port.
	GRPC   string `json:"grpc"`
	HTTP   string `json:"http"`
	Gossip string `json:"gossip"`
	Peer   string `json:"peer"`
}

// NodeFileSuffix ends the name of a node file.
const NodeFileSuffix = ".json"

const maxNodeFileBytes = 64 << 10

// WriteNodeFile replaces the node's file in dir atomically.
func (h *Home) WriteNodeFile(dir string, e NodeInfo) error {
	e.PID, e.Host = os.Getpid(), h.Host
	b, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	path := filepath.Join(dir, e.NodeID+NodeFileSuffix)
	temp := fmt.Sprintf("%s.%d.tmp", path, e.PID)
	return atomicfile.Write(path, atomicfile.Bytes(append(b, '\n')), atomicfile.Options{Mode: 0o600, Temp: temp, NoSync: true})
}

// RemoveOwnFile deletes a node's file in dir, unless another process wrote it. The first argument is the prefix for errors.
func (h *Home) RemoveOwnFile(what, dir, node string) error {
	path := filepath.Join(dir, node+NodeFileSuffix)
	e, err := ReadNodeFile(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && (e.PID != os.Getpid() || e.Host != h.Host) {
		return nil
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// ReadNodeFile reads the file that WriteNodeFile wrote.
func ReadNodeFile(path string) (NodeInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return NodeInfo{}, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxNodeFileBytes))
	if err != nil {
		return NodeInfo{}, err
	}
	var e NodeInfo
	if err := json.Unmarshal(b, &e); err != nil {
		return NodeInfo{}, fmt.Errorf("read %s: %w", path, err)
	}
	return e, nil
}

// ProcessAlive reports whether a process is running. A process that this user may not signal counts
// as running.
func ProcessAlive(pid int) bool {
	if pid <= 0 {
		return false
	}
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer func() { _ = p.Release() }()
	if runtime.GOOS == "windows" {
		return true // on Windows, FindProcess succeeds only for an existing process
	}
	err = p.Signal(syscall.Signal(0))
	return !errors.Is(err, os.ErrProcessDone) && !errors.Is(err, syscall.ESRCH)
}
