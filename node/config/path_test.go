package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/option"
)

// No shell replaces ~ in a settings file, in a variable, or behind an equals sign.
func TestHomeInPaths(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	t.Chdir(t.TempDir())
	file := filepath.Join(home, "ws.yaml")
	if err := os.WriteFile(file, []byte("data-dir: ~/ws\npeer_cert: ~/a.pem\npeer-key: ~/a.key\npeer-ca: /ca.pem\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	getenv := func(name string) (string, bool) { return "~", name == "WAYSTATION_GOSSIP_KEY_FILE" }
	c, err := Load([]string{"--config=~/ws.yaml"}, getenv)
	if err != nil || c.DataDir != filepath.Join(home, "ws") || c.PeerCert != filepath.Join(home, "a.pem") || c.PeerCA != "/ca.pem" || c.GossipKeyFile != home {
		t.Errorf("got %+v, %v", c, err)
	}
	for path, want := range map[string]string{
		"~nobody/ws": "your own home folder", "$HOME/ws": "variables", "${HOME}/ws": "variables", "%USERPROFILE%/ws": "variables",
	} {
		if _, err := Load([]string{"--data-dir", path}, func(string) (string, bool) { return "", false }); err == nil || !strings.Contains(err.Error(), "--data-dir "+path) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", path, err)
		}
	}
	for _, path := range []string{"./~/ws", "a~b", "cash$", "100%"} {
		if got, err := option.ExpandPath(path); err != nil || got != path {
			t.Errorf("%s: %s, %v", path, got, err)
		}
	}
}

// A folder named ~ from an earlier build is reported instead of being silently abandoned.
func TestFolderThatIsCalledHome(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("~/ws", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := option.ExpandPath("~/ws"); err == nil || !strings.Contains(err.Error(), "./~/ws") {
		t.Errorf("old data: %v", err)
	}
	if got, err := option.ExpandPath("./~/ws"); err != nil || got != "./~/ws" {
		t.Errorf("where it is: %s, %v", got, err)
	}
	if err := os.Mkdir(filepath.Join(home, "ws"), 0o700); err != nil {
		t.Fatal(err)
	}
	if got, err := option.ExpandPath("~/ws"); err != nil || got != filepath.Join(home, "ws") {
		t.Errorf("once it was moved: %s, %v", got, err)
	}
}

func TestEveryPathSettingIsExpandedOrRefused(t *testing.T) {
	for _, flag := range []string{"config", "data-dir", "gossip-key-file", "peer-cert", "peer-key", "peer-ca"} {
		name := variableName(flag)
		_, err := Load(nil, env(name, "$HOME/x", "WAYSTATION_PEER_CERT", "c", "WAYSTATION_PEER_KEY", "k", "WAYSTATION_PEER_CA", "a"))
		if want := name + ": --" + flag + " $HOME/x: variables in a path are not replaced: write the whole path"; fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if _, err := Load([]string{"--data-dir=$A", "--gossip-key-file=$B"}, env()); strings.Count(fmt.Sprint(err), "are not replaced") != 2 {
		t.Errorf("two wrong paths: %v", err)
	}
}

func TestExistingPathIsTakenAsWritten(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"$data", "~data"} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if got, err := option.ExpandPath(path); err != nil || got != path {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
}

func TestUnknownHomeIsAnError(t *testing.T) {
	t.Setenv("HOME", "")
	t.Setenv("USERPROFILE", "")
	if got, err := option.ExpandPath("~/ws"); !strings.Contains(fmt.Sprint(err), "~ is not known here") {
		t.Errorf("%q, %v", got, err)
	}
}
