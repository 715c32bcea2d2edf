package local

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// runningDir returns the folder that lists all running nodes of this machine for the command line.
// It includes nodes with --join none, which have no node file in their cluster's folder.
func (h *Home) runningDir() string { return filepath.Join(h.Dir, "running") }

// AddRunning adds a serving node to the list of running nodes, or replaces its earlier file in that
// list. It fills in PID and Host.
func (h *Home) AddRunning(e NodeInfo) error {
	if err := h.WriteNodeFile(h.runningDir(), e); err != nil {
		return fmt.Errorf("list node: %w", err)
	}
	return nil
}

// RemoveRunning removes a node from the list, if this process listed it.
func (h *Home) RemoveRunning(node string) error {
	return h.RemoveOwnFile("unlist node", h.runningDir(), node)
}

// Running returns the listed nodes whose process is running, and removes the others from the list.
func (h *Home) Running() (list []NodeInfo) {
	paths := Glob(h.runningDir(), "*"+NodeFileSuffix)
	for _, path := range paths {
		e, err := ReadNodeFile(path)
		switch {
		case err != nil || e.Host != h.Host || !strings.HasPrefix(filepath.Base(path), e.NodeID):
		case ProcessAlive(e.PID):
			list = append(list, e)
		default:
			_ = os.Remove(path) // on failure, the next call tries again
		}
	}
	return list
}
