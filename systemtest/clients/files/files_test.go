package files_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/clients/files"
)

func TestGo(t *testing.T) {
	var log testkit.Buffer
	var c *client.Client
	reported := 0
	files.Run(t, func(command string) string {
		if words := strings.SplitN(command, " ", 3); words[0] == "open" {
			file := func(name string) string { return filepath.Join(words[2], name) }
			next, err := client.Dial(t.Context(), words[1], client.WithKeyFile(file("key")), client.WithLogger(slog.New(slog.NewTextHandler(&log, nil))),
				client.WithTLSFiles(file("ca.pem"), file("cert.pem"), file("cert-key.pem")))
			if err != nil {
				return "refused"
			}
			t.Cleanup(func() { _ = next.Close() })
			c = next
			return "opened"
		}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_, _ = c.ListGroups(ctx)
		if n := strings.Count(log.String(), "previous key stays in use"); n > reported {
			reported = n
			return "warned"
		}
		return "called"
	})
}
