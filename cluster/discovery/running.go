package discovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// runningDir is where every node of this machine is listed for the command line, those too that look for no others
// (--join none) and have no entry in their cluster's folder.
func (h *Home) runningDir() string { return filepath.Join(h.dir, "running") }

// List lists a node that serves, in place of its earlier life. PID and Host are filled in.
func (h *Home) List(e Entry) error {
	e.PID, e.Host = os.Getpid(), h.host
	b, err := json.MarshalIndent(e, "", "  ")
	if err != nil {
		return fmt.Errorf("list node: %w", err)
	}
	if err := os.MkdirAll(h.runningDir(), 0o700); err != nil {
		return fmt.Errorf("list node: %w", err)
	}
	path := filepath.Join(h.runningDir(), e.NodeID+entrySuffix)
	temp := fmt.Sprintf("%s.%d.tmp", path, e.PID)
	if err := errors.Join(os.WriteFile(temp, append(b, '\n'), 0o600), os.Rename(temp, path)); err != nil {
		return fmt.Errorf("list node: %w", err)
	}
	return nil
}

// Unlist removes a node of this process from the list.
func (h *Home) Unlist(node string) error {
	path := filepath.Join(h.runningDir(), node+entrySuffix)
	e, err := readEntry(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && (e.PID != os.Getpid() || e.Host != h.host) {
		return nil
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("unlist node: %w", err)
	}
	return nil
}

// Running returns the listed nodes whose process runs, and removes the others from the list.
func (h *Home) Running() (list []Entry) {
	paths, _ := filepath.Glob(filepath.Join(h.runningDir(), "*"+entrySuffix)) // the pattern is sound
	for _, path := range paths {
		e, err := readEntry(path)
		switch {
		case err != nil || e.Host != h.host || !strings.HasPrefix(filepath.Base(path), e.NodeID):
		case processAlive(e.PID):
			list = append(list, e)
		default:
			_ = os.Remove(path) // it is looked at again next time
		}
	}
	return list
}
