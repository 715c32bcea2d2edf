package config

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/option"
)

func TestEmptyVariableIsNotSet(t *testing.T) {
	c, err := Load([]string{"--config", write(t, "zone: z")}, env("WAYSTATION_ZONE", "", "WAYSTATION_PARTITIONS", ""))
	if err != nil || c.Zone != "z" || c.Given("partitions") {
		t.Errorf("zone %q, partitions given %v: %v", c.Zone, c.Given("partitions"), err)
	}
}

func TestLogSettingsIgnoreCase(t *testing.T) {
	for _, level := range []string{"DEBUG", "Info", "WARN", "Error"} {
		if !accepted("--log-level", level, "--log-format", "JSON") {
			t.Errorf("%s as JSON is refused", level)
		}
	}
}

func TestNodeIsNamedAfterItsHost(t *testing.T) {
	host, err := os.Hostname()
	if err != nil || host == "" {
		t.Skip("the machine has no name")
	}
	if c, err := Load(nil, env()); err != nil || c.Name != host {
		t.Errorf("%q, %v", c.Name, err)
	}
}

// Each mistake causes exactly one error, which this test compares in full. FILE stands for the settings file's path.
func TestOneErrorForEachMistake(t *testing.T) {
	const (
		lines = "want lines such as `http: 127.0.0.1:7401`"
		list  = `FILE:1: "join": is a list: write the addresses on one line, with commas: `
	)
	for text, want := range map[string]string{
		"zone: a\n---\nb: c\n d: e":              "FILE:4: is not valid YAML: mapping values are not allowed in this context: " + lines,
		"zone: *a":                               "FILE: is not valid YAML: unknown anchor 'a' referenced: " + lines,
		"join: []":                               list + "`join: none`",
		`join: ["a:1", "", [b], c:1]`:            list + "`join: a:1,c:1`",
		"join: {a: b}":                           `FILE:1: "join": has more than one value: want a value, such as auto`,
		"zone\u00a0: a":                          "FILE: line 1 has a no-break space beside its colon: type it again as an ordinary one",
		"zone: a\nzone: [b]":                     `FILE:2: "zone": line 1 sets it too: leave one of them out`,
		"backlog-packets: many":                  `FILE:1: --backlog-packets: "many": want a whole number, such as 1000000`,
		"http: 0.0.0.0:x":                        `FILE:1: --http: port "x": want 0 to 65535; 0 takes a free one`,
		"peer: '[fe80::1%eth0]:1'":               "FILE:1: --peer: [fe80::1%eth0]:1 is valid only on one interface of this machine: name an address that the other nodes can reach",
		"name: \"a\\tb\"":                        `FILE:1: --name: "a\tb": want 1 to 64 printable characters`,
		"cluster-name: \"a\\tb\"":                `FILE:1: --cluster-name: "a\tb": want 1 to 64 printable characters`,
		"zone: \"a\\tb\"":                        `FILE:1: --zone: "a\tb": want at most 64 printable characters`,
		"log-level: loud":                        `FILE:1: --log-level: "loud": want debug, info, warn or error`,
		"log-format: xml":                        `FILE:1: --log-format: "xml": want text or json`,
		"webhook-secrets: a,b=c":                 `FILE:1: --webhook-secrets: "b=c": want names alone, without values, such as X-My-Key,sig`,
		"memory-limit: 1MiB":                     "FILE:1: --memory-limit: 1MiB is too little: a node needs 128MiB; 0 follows GOMEMLIMIT and the cgroup",
		"advertise: 0.0.0.0":                     "FILE:1: --advertise: 0.0.0.0 is not an address that other nodes can reach: give this machine's address",
		"advertise: a:1":                         `FILE:1: --advertise: "a:1": want a host without a port, such as 10.0.0.7; the node advertises the ports that it listens on`,
		"join: a:1,b":                            `FILE:1: --join: "b": want auto, none, or gossip addresses with commas, such as 10.0.0.7:7402,10.0.0.8:7402`,
		"lease: 13h":                             "FILE:1: --lease: 13h0m0s: want 1s to 12h0m0s",
		"gossip: 0.0.0.0:1":                      "FILE:1: --gossip: 0.0.0.0:1 is not a loopback address, so anybody could join: name a key with --gossip-key-file",
		"listen: 0.0.0.0:1":                      "FILE:1: --listen: 0.0.0.0:1 is not a loopback address, so anybody could read and send packets: give --tls-cert, --tls-key and --require-keys (docs/security.md), bind 127.0.0.1, or accept that with --insecure",
		"memory-limit: 1GiB\nintake-bytes: 2GiB": "FILE:2: --intake-bytes: 2GiB is not less than --memory-limit 1GiB: lower it; 0 means an eighth of the limit",
		"http: nowhere":                          `FILE:1: --http: "nowhere" is not an address: want host:port, such as 127.0.0.1:7400`,
	} {
		file := write(t, text+"\n")
		c, err := Load([]string{"--config", file}, env())
		if err == nil {
			err = c.Validate()
		}
		if want = strings.ReplaceAll(want, "FILE", file); fmt.Sprint(err) != want {
			t.Errorf("%q:\n got %v\nwant %s", text, err, want)
		}
	}
}

func TestNoBreakSpaceInACommentIsHarmless(t *testing.T) {
	if !accepted("--config", write(t, "# a\u00a0b\nzone: a # b\u00a0c\n")) {
		t.Error("refused")
	}
}

func TestListsInSettings(t *testing.T) {
	for join, want := range map[string][]string{"auto": nil, "none": nil, " a:1 ,, b:2": {"a:1", "b:2"}} {
		if got := (&Config{Join: join}).JoinAddresses(); !slices.Equal(got, want) {
			t.Errorf("--join %q: %q", join, got)
		}
	}
	if got := (&Config{WebhookSecrets: "a,b c, d,"}).WebhookSecretNames(); !slices.Equal(got, []string{"a", "b", "c", "d"}) {
		t.Errorf("--webhook-secrets: %q", got)
	}
}

func TestOneMistakeHidesNoOther(t *testing.T) {
	for text, want := range map[string][]string{
		"zone: a\nzone: b\nlease: soon": {":2: \"zone\"", ":3: --lease"},
		"nonsense: 1\nreplication: 2":   {":1: \"nonsense\"", ":2: --replication"},
	} {
		file := write(t, text)
		_, err := Load([]string{"--config", file}, env())
		if first, second, _ := strings.Cut(fmt.Sprint(err), "\n"); !strings.HasPrefix(first, file+want[0]) || !strings.HasPrefix(second, file+want[1]) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestRepeatedListFlagsAddUp(t *testing.T) {
	c, err := Load(strings.Fields("--join a:1 --join b:1 --trusted-proxies 10.0.0.1 --trusted-proxies 10.0.0.2 --webhook-secrets x --webhook-secrets y"), env())
	if err != nil || c.Join != "a:1,b:1" || c.Security.TrustedProxies != "10.0.0.1,10.0.0.2" || c.WebhookSecrets != "x,y" {
		t.Errorf("%+v, %v", c, err)
	}
	if c, err := Load(strings.Fields("--join a:1 --join none --zone a --zone b"), env()); err != nil || c.Join != "none" || c.Zone != "b" {
		t.Errorf("%+v, %v", c, err)
	}
}

// Stray characters occur because `docker run --env-file` keeps quotes, and Windows files end their lines with a carriage return.
func TestVariablesWithStrayCharactersAreRefused(t *testing.T) {
	for _, x := range []struct{ name, value, want string }{
		{"DATA_DIR", `"/var/lib/ws"`, "the quotes"},
		{"DATA_DIR", "/var/lib/ws\r", "a line break"},
		{"AUDIT_FILE", "“audit”", "the quotes"},
		{"JOIN", `"a:1,b:1"`, "with commas"},
		{"ADVERTISE", `"n1"`, "want a host"},
		{"WEBHOOK_SECRETS", "a;b", "want names alone"},
	} {
		c, err := Load(nil, env(option.VariablePrefix+x.name, x.value))
		if err = cmp.Or(err, c.Validate()); err == nil || !strings.Contains(err.Error(), x.name) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
