package discovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

func TestHomeMustBeAFolderThatOnlyItsOwnerWrites(t *testing.T) {
	dir := t.TempDir()
	for mode, ok := range map[os.FileMode]bool{0o700: true, 0o755: true, 0o720: false, 0o702: false} {
		testkit.NoError(t, os.Chmod(dir, mode))
		_, err := OpenHome(dir)
		testkit.Prints(t, fmt.Sprint("opens with ", mode), fmt.Sprint(ok), err == nil)
	}
	link, file := filepath.Join(dir, "link"), filepath.Join(dir, "file")
	testkit.NoError(t, errors.Join(os.Symlink(t.TempDir(), link), os.WriteFile(file, nil, 0o600)))
	_, err := OpenHome(link)
	testkit.Prints(t, "a link", "open the local discovery folder: "+link+" is not a folder", err)
	_, err = OpenHome(filepath.Join(file, "below"))
	testkit.Prints(t, "below a file", "true", errors.Is(err, local.ErrNoHome))
}

func TestOnlyTheOwnerReadsWhatIsInTheHome(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "home")
	h, err := OpenHome(dir)
	testkit.NoError(t, err)
	e := local.NodeInfo{Cluster: "c", NodeID: nodeID(1).String()}
	_, err = h.ClaimPorts(nil)
	files := 0
	err = errors.Join(err, h.Write(e), h.AddRunning(e), filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if !info.IsDir() {
			files++
		}
		testkit.Prints(t, "rights of others on "+path, "0", int(info.Mode().Perm()&0o077))
		return nil
	}))
	testkit.Prints(t, "files", "3 <nil>", files, err)
}

func TestDefaultHomeIsForOneUserAndOneHost(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems ignore XDG_CACHE_HOME")
	}
	cache, temp := t.TempDir(), t.TempDir()
	file := filepath.Join(cache, "file")
	putJSON(t, file, nil)
	t.Setenv("TMPDIR", temp)
	for setting, want := range map[string]string{cache: filepath.Join(cache, "waystation"), file: filepath.Join(temp, fmt.Sprint("waystation-", os.Getuid()))} {
		t.Setenv("XDG_CACHE_HOME", setting)
		h, err := OpenHome("")
		testkit.NoError(t, err)
		host, _ := os.Hostname()
		testkit.Prints(t, "folder, host", filepath.Join(want, "on-"+host)+" "+host, h.Dir, h.Host)
	}
}

func TestNodesAreFoundInAHomeWithBracketsInItsPath(t *testing.T) {
	h, err := OpenHome(filepath.Join(t.TempDir(), "user [1]"))
	testkit.NoError(t, err)
	p := testHome{t, h}
	e := p.runs(1, meta.ClusterID{1})
	_, claimErr := h.ClaimPorts([]string{"localhost:4"})
	d, err := p.decides(self)
	testkit.NoError(t, errors.Join(err, claimErr, h.AddRunning(e)))
	testkit.Prints(t, "choice, served, claimed, listed", "join true true 1", d.Choice, h.AddressInUse(e.Gossip), h.AddressInUse("localhost:4"), len(h.Running()))
}
