package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/internal/testkit/fakenode"
	"github.com/waystation/waystation/node/backup"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/embedded"
)

// A node restored without --name gets the host name, and serves the backup's content.
func TestRestoredNodeHasAName(t *testing.T) {
	startLocalNode(t)
	mustRun(t, "kept", "send", "--repo", "acme/api")
	cli(t, "", "backup", "saved").says(t, 0, "2 partitions")
	cli(t, "", "backup", "saved").says(t, 1, "saved")
	cli(t, "", "restore", "saved", "--data-dir", "again").says(t, 0, "node "+config.HostName()+",")
	cli(t, "", "restore", "saved", "--data-dir", "again").says(t, 1, "again")
	e := serveFolder(t, "again", config.HostName())
	r := cli(t, "", "tail", "acme/api", "--addr", e.Addresses.GRPC)
	if r.says(t, 0, "kept"); len(r.lines()) != 1 {
		t.Errorf("%+v", r)
	}
	damaged := filepath.Join("saved", "manifest.json")
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	if r := cli(t, "", "restore", "saved", "--data-dir", "third"); r.code != 1 || !strings.Contains(r.err, "not a complete backup") {
		t.Errorf("%+v", r)
	}
}

// restore --retention sets the new cluster's retention. The test observes it through the longest
// allowed delivery delay.
func TestRestoreForLonger(t *testing.T) {
	startLocalNode(t)
	late := []string{"send", "--repo", "acme/api", "--deliver-after", "10d"}
	cli(t, "x", late...).says(t, exitFailure, "packets are retained for")
	cli(t, "", "backup", "saved").says(t, exitOK)
	cli(t, "", "restore", "saved", "--data-dir", "again", "--retention", "5s").says(t, exitUsage, "want 1m to 3650d")
	if r := cli(t, "", "restore", "saved", "--data-dir", "again", "--retention", "30d"); r.code != exitOK || r.err != "" {
		t.Fatalf("restore: %+v", r)
	}
	e := serveFolder(t, "again", config.HostName())
	cli(t, "x", append(late, "--addr", e.Addresses.GRPC)...).says(t, exitOK)
}

func TestSecondRestoreOfABackupContinuesAboveTheFirst(t *testing.T) {
	startLocalNode(t)
	cli(t, "x", "send", "--repo", "r").says(t, exitOK)
	cli(t, "", "backup", "saved").says(t, exitOK)
	cli(t, "", "restore", "saved", "--data-dir", "first").says(t, exitOK, "--above-sequence")
	cli(t, "", "restore", "saved", "--data-dir", "second", "--above-sequence", "18446744073709551615").says(t, exitUsage, "is too high")
	cli(t, "", "restore", "saved", "--data-dir", "second", "--above-sequence", "1099511627777").says(t, exitOK)
	addr := serveFolder(t, "second", config.HostName()).Addresses.GRPC
	cli(t, "y", "send", "--repo", "r", "--addr", addr).says(t, exitOK, "2199023255553")
	cli(t, "", "work", "--group", "g", "--repos", "*", "--max", "2", "--addr", addr, "--", "cat").says(t, exitOK)
}

// The command of 0.5.0 keeps the mark of sends in each file's head, but records no cut in the manifest.
func TestRestoreWarnsOfSendsWithoutACut(t *testing.T) {
	e := serveFolder(t, t.TempDir(), "n")
	c := testkit.Must(client.Dial(t.Context(), e.Addresses.GRPC))
	defer c.Close()
	testkit.Must(c.Publish(t.Context(), &client.Packet{RepoID: "source"}))
	send := func(_ context.Context, d *client.Delivery) error {
		return d.Then(client.Packet{RepoID: "target"})
	}
	testkit.NoError(t, c.Work(t.Context(), "g", send, client.WithMaxPackets(1), client.WithRepos("*")))
	saved := t.TempDir()
	cli(t, "", "backup", saved, "--addr", e.Addresses.GRPC).says(t, exitOK)
	if r := cli(t, "", "restore", saved, "--data-dir", t.TempDir()); r.code != exitOK || r.err != "" {
		t.Errorf("restore of a cut: %+v", r)
	}
	manifest := filepath.Join(saved, "manifest.json")
	old := strings.Replace(string(testkit.Must(os.ReadFile(manifest))), `"cut": true,`, "", 1)
	testkit.NoError(t, os.WriteFile(manifest, []byte(old), 0o600))
	const warning = "WARNING: sends may be lost or repeated"
	cli(t, "", "restore", saved, "--data-dir", t.TempDir()).says(t, exitOK, warning, "update the command")
	cli(t, "", "restore", saved, "--data-dir", t.TempDir(), "--json").says(t, exitOK, warning)
}

func TestBackupReportsWhatItWrote(t *testing.T) {
	n := fakenode.Start(t)
	const head = `ExportGroup head{cluster_id:"\x0a" cluster_name:"c" partitions:1 group:%d}`
	for format, want := range map[string]string{
		"text": "cluster c (0a): 1 partitions, %d bytes in %s\n",
		"json": `{"bytes":"%d","cluster":"c","cluster_id":"0a","folder":%q,"partitions":1}` + "\n",
	} {
		n.Script(0, "DescribeCluster partitions{}", fmt.Sprintf(head, 1), fmt.Sprintf(head, 0))
		dir, size := t.TempDir(), 0
		r := cli(t, "", "backup", dir, "--addr", n.Addr, "--output", format)
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		for _, name := range files {
			if data, _ := os.ReadFile(name); filepath.Base(name) != "manifest.json" {
				size += len(data)
			}
		}
		if r.code != exitOK || len(files) != 3 || r.out != fmt.Sprintf(want, size, dir) {
			t.Errorf("%d bytes in %q: %+v", size, files, r)
		}
	}
}

// oldBackup returns a backup from the year 2000, in which bubbles begin. It has two waiting packets and one dead letter.
func oldBackup(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	testkit.Bubble(t, func(t *testing.T) {
		l, ready, ended := embedded.NewListener(netip.MustParseAddrPort("127.0.0.1:0")), make(chan struct{}), make(chan error, 1)
		go func() {
			ended <- embedded.Run(t.Context(), l, config.Default().Seed, slog.New(slog.DiscardHandler), func() { close(ready) })
		}()
		t.Cleanup(func() {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		<-ready
		c, dialer := fakenode.Dial(t, l.DialContext)
		n := connectWith(t, dialer)
		publish := func(repo string) error {
			_, err := c.Publish(t.Context(), &client.Packet{RepoID: repo})
			return err
		}
		reject := func(context.Context, *client.Delivery) error { return client.Dead(io.EOF) }
		if err := errors.Join(publish("dead"), c.Work(t.Context(), "g", reject, client.WithMaxPackets(1), client.WithRepos("*")), publish("r"), publish("r")); err != nil {
			t.Fatal(err)
		}
		if _, err := backup.Write(t.Context(), dir, (&backupCommand{Invocation: invoked(n, io.Discard)}).export, func(backup.File) {}); err != nil {
			t.Fatal(err)
		}
	})
	return dir
}

// restore and recover warn of the data that the node would expire at its start.
func TestOldDataIsAnnouncedBeforeItExpires(t *testing.T) {
	saved, data, second := oldBackup(t), t.TempDir(), t.TempDir()
	r := cli(t, "", "restore", saved, "--data-dir", data, "--name", "n", "--output", "json")
	var got map[string]any
	if err := json.Unmarshal([]byte(r.out), &got); err != nil || r.code != exitOK {
		t.Fatalf("%+v, %v", r, err)
	}
	id := fmt.Sprint(got["cluster_id"])
	want := map[string]any{"cluster": "embedded", "cluster_id": id, "node": "n", "data_dir": data, "expiring_packets": 2.0, "expiring_dead_letters": 1.0, "keys": []any{}, "rules": []any{}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	t.Setenv("HOME", second)
	t.Setenv("USERPROFILE", second)
	cli(t, "", "restore", saved, "--data-dir=~", "--name", "n").says(t, exitOK,
		second+" holds node n, the only one of the new cluster embedded (", "): start it with --data-dir "+second+"\n",
		"restore: WARNING: 2 packets", "restore: WARNING: 1 dead letters", "restore again into another folder")
	cli(t, "", "recover", "--data-dir", data, "--accept-loss").says(t, exitOK,
		"embedded ("+id+")", "recover: WARNING: 2 packets", "recover: WARNING: 1 dead letters", "recover again, with a --retention")

	// The same folders serve to check that the flags of recover reach both the plan and its execution.
	absent := filepath.Join(t.TempDir(), "absent")
	for accept, code := range map[string]int{"--accept-loss=false": exitFailure, "--accept-loss": exitOK} {
		cli(t, "", "recover", "--data-dir", second, accept, "--with", absent).says(t, exitFailure, absent)
		cli(t, "", "recover", "--data-dir", second, accept, "--empty-partition", "1").says(t, code, "it restarts empty")
	}
	cli(t, "", "recover", "--data-dir", second, "stray").says(t, exitUsage, `unknown argument "stray"`)
}
