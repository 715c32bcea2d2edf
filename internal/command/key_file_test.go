package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
)

func TestCommandWarnsOnceWhenItKeepsItsKey(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var stderr strings.Builder
		path, key := filepath.Join(t.TempDir(), "key"), apikey.New()
		testkit.NoError(t, os.WriteFile(path, []byte(key), 0o600))
		c := CredentialsOf(WithCredentials(t.Context(), []string{"--key-file", path}, ""))
		testkit.NoError(t, c.Load(Streams{Err: &stderr, Getenv: func(string) (string, bool) { return "", false }}, ""))
		testkit.NoError(t, os.WriteFile(path, []byte(key+"\n"+apikey.New()), 0o600))
		for range 2 {
			time.Sleep(time.Second) // on the fake clock
			testkit.Equal(t, "the key", c.Key(), key)
		}
		testkit.Equal(t, "warnings", stderr.String(), "waystation: the previous key stays in use: "+path+": has more than one line: want a file with one key\n")
	})
}
