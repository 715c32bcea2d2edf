package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
)

func TestTargetCredentials(t *testing.T) {
	key, file := apikey.New(), filepath.Join(t.TempDir(), "key")
	testkit.NoError(t, os.WriteFile(file, []byte(key+"\n"), 0o600))
	for _, tc := range []struct{ key, file, ca, refusal string }{
		{key, "", "", ""},
		{"", file, "", ""},
		{key[:30], "", "", "cut off"},
		{key, file, "", "unset one"},
		{"", file, file + ".none", "WAYSTATION_TLS_CA"},
	} {
		env := map[string]string{"WAYSTATION_KEY": tc.key, "WAYSTATION_KEY_FILE": tc.file, "WAYSTATION_TLS_CA": tc.ca}
		c, err := targetCredentials(func(name string) string { return env[name] })
		if tc.refusal == "" && (err != nil || c.Key() != key) {
			t.Errorf("the key was not read: %v", err)
		}
		if tc.refusal != "" && (err == nil || !strings.Contains(err.Error(), tc.refusal) || apikey.Contains(err.Error())) {
			t.Errorf("got %v, want %q without the key", err, tc.refusal)
		}
	}
}
