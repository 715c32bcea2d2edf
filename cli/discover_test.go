package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/testkit/fakenode"
)

// The current folder must not decide which of two clusters a command reaches.
func TestSeveralClustersOnOneMachine(t *testing.T) {
	first := startLocalNode(t)
	there := t.TempDir()
	cfg := testConfig(t)
	cfg.Name, cfg.DataDir = "other", there
	second, stop := serve(t, cfg)
	for _, dir := range []string{first.DataDir, there, t.TempDir()} {
		t.Chdir(dir)
		r := cli(t, "x", "send", "--repo", "a")
		if r.code != 2 || r.out != "" || !strings.Contains(r.err, first.Addresses.GRPC) || !strings.Contains(r.err, second.Addresses.GRPC) || !strings.Contains(r.err, "--addr") {
			t.Errorf("in %s: %+v", dir, r)
		}
		if r := cli(t, "x", "send", "--repo", "a", "--addr", second.Addresses.GRPC); r.code != 0 {
			t.Errorf("with an address: %+v", r)
		}
	}
	stop()
	if r := cli(t, "x", "send", "--repo", "a"); r.code != 0 || r.out != "a 1\n" {
		t.Errorf("once there is one cluster: %+v", r)
	}
}

func TestAddressFlagOverridesItsVariable(t *testing.T) {
	flag, variable := fakenode.Start(t).Addr, fakenode.Start(t).Addr
	var notes strings.Builder
	s := command.Streams{
		Err:     &notes,
		Getenv:  func(name string) (string, bool) { return variable, name == option.AddrVariable },
		Environ: func() []string { return []string{"WAYSTATION_ADDRESS=unused"} },
	}
	for given, want := range map[string]string{flag: flag, "": variable} {
		if found, err := command.FindNodes(t.Context(), s, given); err != nil || !slices.Equal(found, []string{want}) || notes.Len() > 0 {
			t.Errorf("--addr %q: %v, %v, notes %q", given, found, err, notes.String())
		}
	}
}

func TestWithoutALocalNodeEveryMisspeltAddressIsNamed(t *testing.T) {
	isolate(t)
	t.Chdir(t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that nothing is dialed
	var notes strings.Builder
	_, err := command.FindNodes(ctx, command.Streams{
		Err:     &notes,
		Getenv:  func(string) (string, bool) { return "", false },
		Environ: func() []string { return []string{"WAYSTATION_ADDRESS=a:1", "WAYSTATION_ADR=a:1"} },
	}, "")
	if !isUnreachable(err) || !strings.HasPrefix(err.Error(), "no node found on this machine") || strings.Count(notes.String(), "did you mean WAYSTATION_ADDR?\n") != 2 {
		t.Errorf("%v, notes %q", err, notes.String())
	}
}
