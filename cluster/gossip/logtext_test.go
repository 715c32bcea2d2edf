package gossip

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

func TestLinesNameMembers(t *testing.T) {
	members := []Member{
		{Address: netip.MustParseAddrPort("127.0.0.1:1"), Meta: Meta{Node: node(1), Name: "one"}},
		{Address: netip.MustParseAddrPort("[::1]:2"), Meta: Meta{Node: node(2), Name: "two"}},
	}
	for line, want := range map[string]string{
		fmt.Sprintf("Suspect %s has failed, no acks received", node(1)): "Suspect one (01000000) has failed, no acks received",
		"Failed fallback TCP ping: dial tcp [::1]:2: i/o timeout":       "Failed fallback TCP ping: dial tcp two ([::1]:2): i/o timeout",
		"Failed to send gossip to 127.0.0.1:1: no route":                "Failed to send gossip to one (127.0.0.1:1): no route",
		"failed to receive: [1 22 255] from=127.0.0.1:11":               "failed to receive: (3 bytes) from=127.0.0.1:11",
	} {
		testkit.Equal(t, line, readable(line, members), want)
	}
}

// After a restart, the other nodes still have the node's old record. memberlist logs that record as a list of bytes, which is unreadable.
func TestRestartIsLoggedInWords(t *testing.T) {
	a, at, log := start(t, 1), lasting(t), &testkit.Buffer{}
	b := start(t, 2, at)
	join(t, b, a)
	sees(t, a, 1, 2)
	testkit.NoError(t, b.Stop())
	b = start(t, 2, at, func(c *Config) {
		c.Meta.Boot, c.Meta.Name, c.Logger = 2, "second", slog.New(slog.NewTextHandler(log, nil))
	})
	join(t, b, a)
	await(t, "a refutation", func() bool { return strings.Contains(log.String(), "Refuting") })
	if text := log.String(); strings.Contains(text, "alive message") && !strings.Contains(text, "'second (02000000)'") || strings.Contains(text, "[") {
		t.Error(text)
	}
}
