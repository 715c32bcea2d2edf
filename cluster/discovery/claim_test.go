package discovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
)

func TestClaim(t *testing.T) {
	h, err := OpenHome(t.TempDir())
	testkit.NoError(t, err)
	if h.AddressInUse("127.0.0.1:7400") {
		t.Error("claimed by nobody")
	}
	c, err := h.ClaimPorts([]string{"127.0.0.1:7400", "127.0.0.1:7401"})
	testkit.NoError(t, err)
	if !h.AddressInUse("127.0.0.1:7400") || !h.AddressInUse("localhost:7401") || h.AddressInUse("127.0.0.1:7402") {
		t.Error("what is claimed is not what is served")
	}
	for range 2 {
		testkit.NoError(t, c.Close())
	}
	if h.AddressInUse("127.0.0.1:7400") {
		t.Error("claimed after Close")
	}
}

// A claim ends when its process exits, for any reason.
func TestClaimOfTheDead(t *testing.T) {
	h, err := OpenHome(t.TempDir())
	testkit.NoError(t, err)
	testkit.NoError(t, testkit.ErrorOf(h.ClaimPorts([]string{"127.0.0.1:7400"})))
	paths, err := filepath.Glob(filepath.Join(h.claimsDir(), "*"))
	if err != nil || len(paths) != 1 {
		t.Fatal(paths, err)
	}
	b, err := os.ReadFile(paths[0])
	testkit.NoError(t, err)
	dead := strings.Replace(string(b), `"pid":`, `"pid":-`, 1)
	testkit.NoError(t, os.WriteFile(paths[0], []byte(dead), 0o600))
	if h.AddressInUse("127.0.0.1:7400") {
		t.Error("claimed by a process that is gone")
	}
	if _, err := os.Stat(paths[0]); !os.IsNotExist(err) {
		t.Errorf("the claim is still there: %v", err)
	}
}

func TestNoClaimInAFolderThatOthersMayWrite(t *testing.T) {
	h := &Home{Home: local.Home{Dir: t.TempDir()}}
	testkit.NoError(t, errors.Join(os.Mkdir(h.claimsDir(), 0o700), os.Chmod(h.claimsDir(), 0o777)))
	_, err := h.ClaimPorts(nil)
	testkit.Prints(t, "refused", "true", strings.Contains(fmt.Sprint(err), "chmod 700"))
}
