package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/option"
)

// A variable that resembles a setting's is reported; other variables that begin with WAYSTATION_
// are not.
func TestMisspeltVariables(t *testing.T) {
	got := option.Misspelt([]string{
		"WAYSTATION_DATADIR=/x", "WAYSTATION_RETENTON=1h", "WAYSTATION_JION=none", "WAYSTATION_DATA=/x",
		"WAYSTATION_HTTP_ADDRESS=127.0.0.1:1", "WAYSTATION_PEER_PORT=7403", "WAYSTATION_LEASES=1m",
		"WAYSTATION_DATA_DIR=/x", "WAYSTATION_LEASSE=", "DATA_DIR=/x", "WAYSTATION_IMAGE=x", "WAYSTATION_VERSION=1",
		// The variables that `work` sets for its commands, and those that Kubernetes derives from
		// service names.
		"WAYSTATION_ADDR=a:1", "WAYSTATION_REPO=acme/api", "WAYSTATION_SEQUENCE=1", "WAYSTATION_PACKET_ID=x", "WAYSTATION_ATTEMPT=1",
		"WAYSTATION_LEASE_TOKEN=1", "WAYSTATION_METADATA_JSON={}", "WAYSTATION_META_AUTHOR=x", "WAYSTATION_META_NAME=x",
		"WAYSTATION_PORT=tcp://10.0.0.1:7400", "WAYSTATION_SERVICE_HOST=10.0.0.1", "WAYSTATION_SERVICE_PORT=7400", "WAYSTATION_PORT_7400_TCP=x",
		"WAYSTATION_SERVICE_PORT_HTTP=7401", "WAYSTATION_PORT_7400_TCP_ADDR=x", "WAYSTATION_PORT_7400_TCP_PROTO=tcp",
		"WAYSTATION_HTTP_PORT=tcp://10.0.0.1:7401", "WAYSTATION_PEER_SERVICE_PORT=7403", "WAYSTATION_GOSSIP_PORT_7402_UDP_PORT=7402",
	}, Variables())
	want := []option.Typo{
		{Name: "WAYSTATION_DATADIR", Meant: "WAYSTATION_DATA_DIR"},
		{Name: "WAYSTATION_RETENTON", Meant: "WAYSTATION_RETENTION"},
		{Name: "WAYSTATION_JION", Meant: "WAYSTATION_JOIN"},
		{Name: "WAYSTATION_DATA", Meant: "WAYSTATION_DATA_DIR"},
		{Name: "WAYSTATION_HTTP_ADDRESS", Meant: "WAYSTATION_HTTP"},
		{Name: "WAYSTATION_PEER_PORT", Meant: "WAYSTATION_PEER"},
		{Name: "WAYSTATION_LEASES", Meant: "WAYSTATION_LEASE"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestMisspeltAddress(t *testing.T) {
	got := option.Misspelt([]string{"WAYSTATION_ADDRESS=a:1", "WAYSTATION_ADR=a:1", "WAYSTATION_DATADIR=x", "WAYSTATION_PORT=tcp://10.0.0.1:7400"}, []string{option.AddrVariable})
	if !slices.Equal(got, []option.Typo{{Name: "WAYSTATION_ADDRESS", Meant: option.AddrVariable}, {Name: "WAYSTATION_ADR", Meant: option.AddrVariable}}) {
		t.Errorf("got %q", got)
	}
}

func TestNearest(t *testing.T) {
	names := []string{"data-dir", "http", "peer", "max-batch", "join", "deliver-after"}
	for name, want := range map[string]string{
		"datadir": "data-dir", "data_dirr": "data-dir", "htp": "http", "HTTP": "http", "max-bach": "max-batch", "nope": "", "x": "", "": "", "batch": "",
		"jion": "join", "deliver": "deliver-after", "de": "", "max": "max-batch",
	} {
		if got := option.Nearest(name, names); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

// Every flag is suggested for its name with one dash, with underscores, and with a letter too many.
func TestEveryTypoIsRecognized(t *testing.T) {
	for _, name := range Variables() {
		name = strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, option.VariablePrefix), "_", "-"))
		for _, typo := range []string{"-" + name, "--" + strings.ReplaceAll(name, "-", "_"), "--" + name + name[len(name)-1:]} {
			if typo == "--"+name { // it has no dash to be replaced
				continue
			}
			_, err := Load([]string{typo + "=1"}, env())
			if err == nil || !strings.HasPrefix(err.Error(), typo+": ") || !strings.HasSuffix(err.Error(), ": did you mean --"+name+"?") {
				t.Errorf("%s: %v", typo, err)
			}
		}
	}
}

func TestVariableWithASuffixMeansItsSetting(t *testing.T) {
	variables := []string{"WAYSTATION_PEER", "WAYSTATION_PEER_CA", "WAYSTATION_PEER_CERT", "WAYSTATION_ADDR"}
	for name, want := range map[string]string{"PEER_CRT": "PEER_CERT", "PEER_ID": "PEER", "PEER_ADDRESS": "PEER", "PEERLESS": ""} {
		got := ""
		for _, typo := range option.Misspelt([]string{"WAYSTATION_" + name + "=x"}, variables) {
			got += strings.TrimPrefix(typo.Meant, "WAYSTATION_")
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if got := option.Misspelt([]string{"PEERS=x", "WAYSTATION_ADDR=x"}, []string{"WAYSTATION_PEER", "WAYSTATION_ADDS"}); got != nil {
		t.Errorf("another program's variable, and that of the commands: %v", got)
	}
}

func TestOnlyAFollowingFlagIsAMissingValue(t *testing.T) {
	for line, missing := range map[string]bool{
		"--zone --insecure": true, "--zone --name=n": true, "--zone=--insecure": false, "--zone --nothing": false, "--zone insecure": false,
	} {
		if _, err := Load(strings.Fields(line), env()); (err != nil) != missing {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestWrongDashesAreBlamedOnTheRightArgument(t *testing.T) {
	for line, want := range map[string]string{
		"--name zone -zone z": "-zone: flags begin with two dashes: did you mean --zone?",
		"--zone z -zone z":    "-zone: flags begin with two dashes: did you mean --zone?",
		"--name -n -zone z":   "-zone: flags begin with two dashes: did you mean --zone?",
		"--name -n -http a":   "-http: flags begin with two dashes: did you mean --http?",
	} {
		if _, err := Load(strings.Fields(line), env()); fmt.Sprint(err) != want {
			t.Errorf("%s: %v", line, err)
		}
	}
}
