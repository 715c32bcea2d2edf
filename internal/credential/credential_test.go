package credential

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
)

func TestKeyLeavesTheMachineOnlyWithTLSUnlessAsked(t *testing.T) {
	key, own := apikey.New, &tls.Config{MinVersion: tls.VersionTLS13}
	for addr, local := range map[string]bool{
		"127.0.0.1:1": true, "127.0.0.2:1": true, "[::1]:1": true, "[::ffff:127.0.0.1]:1": true, "LocalHost:1": true,
		"192.0.2.1:1": false, "[2001:db8::1]:1": false, "0.0.0.0:1": false, "node.example:1": false,
		"localhost.example:1": false, "127.0.0.1.example:1": false, "no port": false,
	} {
		withKey := Config{Key: key}
		if c := withKey.TLSFor(addr); (c == nil) != local || c != nil && (c.InsecureSkipVerify || c.RootCAs != nil) {
			t.Errorf("%s with a key: %+v", addr, c)
		}
		if protocol := withKey.Transport(addr).Info().SecurityProtocol; (protocol == "tls") == local {
			t.Errorf("%s with a key: %s", addr, protocol)
		}
		if (&Config{}).TLSFor(addr) != nil || (&Config{Key: key, Plain: true}).TLSFor(addr) != nil {
			t.Errorf("%s: TLS although nobody wants it", addr)
		}
		if (&Config{TLS: own}).TLSFor(addr) != own || (&Config{Key: key, TLS: own}).TLSFor(addr) != own {
			t.Errorf("%s: not the user's TLS", addr)
		}
	}
}

func TestKeyFileIsReadAgain(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		path, first, second := filepath.Join(t.TempDir(), "key"), apikey.New(), apikey.New()
		if _, err := KeyFile(path); err == nil {
			t.Error("a missing file is accepted")
		}
		write := func(content string) {
			if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(first)
		key, err := KeyFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for i, step := range []struct {
			content string
			wait    time.Duration
			want    string
		}{
			{second, rereadInterval / 2, first}, // not each call reads the file
			{second, rereadInterval / 2, second},
			{"", rereadInterval, second}, // the shell has emptied it, and `key rotate` is still running
			{first[:30], rereadInterval, second},
			{first, rereadInterval, first},
		} {
			write(step.content)
			<-time.After(step.wait)
			if got := (&Config{Key: key}).Authorization(); got != "Bearer "+step.want {
				t.Errorf("step %d: %s", i, got)
			}
		}
	})
}

func TestFailingTokenFuncIsCalledLessOften(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var c Config
		var failure error
		calls := 0
		c.UseTokens(func(context.Context) (string, error) { calls++; return apikey.New(), failure }, func(error) {})
		callsIn := func(seconds int, err error) int {
			calls, failure = 0, err
			for range seconds {
				_, _ = c.Current(t.Context())
				<-time.After(time.Second)
			}
			return calls
		}
		down := errors.New("down")
		testkit.Equal(t, "while it works", callsIn(10, nil), 10)
		testkit.Equal(t, "while it fails", callsIn(60, down), 5)
		testkit.Equal(t, "at the longest pause", callsIn(60, down), 2)
		testkit.Equal(t, "once it works again", callsIn(10, nil), 10)
		testkit.Equal(t, "if it backs off by itself", callsIn(10, PacedError{down}), 10)
	})
}
