//go:build unix

package discovery

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

// Otherwise a waiting node could take the lock, find no node file, and create a second cluster.
func TestBootstrapLockIsHeldUntilTheNodeFileIsWritten(t *testing.T) {
	p := newPlace(t)
	d, err := p.decides(self)
	testkit.NoError(t, err)
	// The temporary file is a pipe, and the name exceeds its buffer. So the write lasts until the test reads.
	e := local.NodeInfo{Cluster: "c", ClusterID: meta.ClusterID{1}.String(), NodeID: self.Node.String(), Name: strings.Repeat("n", 2<<20)}
	temp := filepath.Join(p.home.nodesDir("c"), fmt.Sprintf("%s.json.%d.tmp", e.NodeID, os.Getpid()))
	testkit.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(temp), 0o700), syscall.Mkfifo(temp, 0o600)))
	done := make(chan error, 1)
	go func() { done <- d.Done(&e) }()
	pipe, err := os.Open(temp)
	testkit.NoError(t, err)
	defer pipe.Close()
	lockDir := p.home.bootstrapLockDir("c")
	during := isDataDirLocked(lockDir)
	_, err = io.Copy(io.Discard, pipe)
	testkit.Prints(t, "errors", "<nil> <nil>", err, <-done)
	testkit.Prints(t, "locked during the write, and after it", "true false", during, isDataDirLocked(lockDir))
}
