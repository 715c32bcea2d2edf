package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/local"
)

// accepted says whether a node starts with these flags.
func accepted(args ...string) bool {
	c, err := Load(args, func(string) (string, bool) { return "", false })
	return err == nil && c.Validate() == nil
}

// Every number is accepted at both ends of its range, and refused one step beyond them.
func TestBoundsOfEveryNumber(t *testing.T) {
	check := func(flag, unit string, low, high int64) {
		for _, n := range []int64{low - 1, low, high, high + 1} {
			args := []string{fmt.Sprintf("--%s=%d%s", flag, n, unit), "--join=127.0.0.1:1"}
			if flag == "backoff-base" {
				args = append(args, "--backoff-max=48h")
			}
			if got := accepted(args...); got != (low <= n && n <= high) {
				t.Errorf("%s: accepted %v", args[0], got)
			}
		}
	}
	for flag, r := range map[string][2]int64{
		"partitions": {1, 1024}, "bootstrap-expect": {1, 9}, "replication": {1, 5}, "max-content-bytes": {1, 8 << 20}, "max-repo-id-bytes": {1, 512},
		"max-packet-id-bytes": {1, 256}, "max-metadata-pairs": {1, 64}, "max-metadata-bytes": {1, 16 << 10}, "max-frame-bytes": {4 << 10, 4 << 20},
		"max-frame-packets": {1, 1024}, "mailbox-packets": {1, 1 << 20}, "mailbox-bytes": {64 << 10, 1 << 30}, "intake-bytes": {1 << 20, 1 << 40},
		"max-actors": {1, 1e7}, "disk-reserve": {0, 1 << 50}, "retention-bytes": {64 << 20, 1 << 50}, "backlog-packets": {1, 1 << 40},
		"backlog-bytes": {1 << 10, 1 << 50}, "max-attempts": {1, 1000}, "max-batch": {1, 1024},
	} {
		check(flag, "", r[0], r[1])
	}
	const decade = 3650 * day
	for flag, r := range map[string][2]time.Duration{
		"drain-timeout": {0, time.Hour}, "replace-after": {10 * time.Second, 30 * day}, "unused-groups": {time.Second, decade},
		"drain-delay": {0, time.Hour}, "stop-wait": {0, 30 * day},
		"linger": {0, 100 * time.Millisecond}, "dedup-window": {time.Minute, 7 * day}, "retention": {time.Minute, decade},
		"dead-retention": {time.Minute, decade}, "producer-idle": {time.Minute, decade}, "result-retention": {0, decade},
		"backoff-base": {time.Millisecond, day}, "backoff-max": {time.Second, 7 * day}, "lease": {time.Second, 12 * time.Hour},
	} {
		check(flag, "ms", r[0].Milliseconds(), r[1].Milliseconds())
	}
}

func TestNearestRefusedSettings(t *testing.T) {
	const certs = "--peer-cert=c --peer-key=k --peer-ca=a"
	long := strings.Repeat("x", 64)
	for _, x := range []struct{ good, bad string }{
		{"--name=" + long, "--name=x" + long},
		{"--zone=" + long, "--zone=\x01"},
		{"--cluster-name=" + long, "--cluster-name=\xff"},
		{"--http=localhost:65535", "--http=localhost:65536"},
		{"--http=localhost:0", "--http=localhost:-1"},
		{"--memory-limit=134217728", "--memory-limit=134217727"},
		{"--memory-limit=128MiB --intake-bytes=134217727", "--memory-limit=128MiB --intake-bytes=128MiB"},
		{"--join=none", "--join=none --bootstrap-expect=2"},
		{"--join=auto", "--join=auto --bootstrap-expect=2"},
		{"--join=a:1,", "--join=,"},
		{"--join=a:1,b:1", "--join=a:1,b:0"},
		{"--join=a:1", "--join=a:"},
		{"--advertise=::1", "--advertise=::"},
		{"--advertise=a", "--advertise=a:1"},
		{certs, "--peer-cert=c --peer-key=k"},
		{certs, "--peer-cert=c --peer-ca=a"},
		{"--peer=:1 " + certs, "--listen=:1 " + certs},
		{"--peer=:1 --insecure", "--peer=:1 --gossip-key-file=k"},
		{"--gossip=:1 --gossip-key-file=k", "--gossip=:1 --insecure"},
		{"--http=:1 --insecure", "--http=:1"},
		{"--webhook-secrets=a,b", "--webhook-secrets=a,b=c"},
	} {
		if !accepted(strings.Fields(x.good)...) || accepted(strings.Fields(x.bad)...) {
			t.Errorf("want %q accepted and %q refused", x.good, x.bad)
		}
	}
}

func TestBoundsOfANewCluster(t *testing.T) {
	for _, x := range []struct {
		retention time.Duration
		bytes     Bytes
		ok        bool
	}{{12*time.Second + 1, 48 * MiB, true}, {12 * time.Second, 48 * MiB, false}, {time.Hour, 48*MiB - 1, false}, {time.Hour, GiB, true}} {
		c := Default() // five attempts wait for 1+2+4+5 seconds; six partitions hold a packet of 8 MiB each
		c.Seed.BackoffMax, c.Seed.Retention, c.Seed.RetentionBytes = 5*time.Second, x.retention, x.bytes
		if err := c.ValidateNew(); (err == nil) != x.ok {
			t.Errorf("%+v: %v", x, err)
		}
	}
}

// Only other nodes cannot use the address of one interface. A client on the same link can.
func TestClientPortsMayBeOnOneInterface(t *testing.T) {
	if !accepted("--insecure", "--listen=[fe80::1%eth0]:1", "--http=[fe80::1%eth0]:2") || !accepted("--insecure", "--peer=[fe80::1]:1") {
		t.Error("refused")
	}
	for host, want := range map[string]bool{"fe80::1%eth0": true, "fe80::1": false, "::1%lo": false, "::ffff:127.0.0.1%lo": false, "a%b": false} {
		if hasInterfaceZone(host) != want {
			t.Errorf("%s: want %v", host, want)
		}
	}
	for _, addr := range []string{"[fe80::1%eth0]:1", "[::ffff:127.0.0.1]:1", "::1%lo", "localhost:1"} {
		if got := local.StripLoopbackZone(addr); got != addr {
			t.Errorf("%s becomes %s", addr, got)
		}
	}
}
