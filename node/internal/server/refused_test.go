package server_test

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/internal/server"
	"github.com/waystation/waystation/storage"
)

// An incompatible node is refused and names the flag to change. The cluster is unaffected.
func TestJoinIsRefused(t *testing.T) {
	t.Parallel()
	first := start(t, dataDir(t))
	seed := first.Addresses.Gossip
	key := filepath.Join(t.TempDir(), "key")
	testkit.NoError(t, os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString([]byte("sixteen bytes .."))+"\n"), 0o600))
	own := freePort(t)
	var tries sync.WaitGroup // the cases run concurrently, because each waits for several seconds
	for name, x := range map[string]struct {
		hooks       server.Hooks
		flags, want []string
	}{
		"a taken name":   {server.Hooks{}, []string{"--join", seed, "--name", "test"}, []string{"--name", "test"}},
		"itself":         {server.Hooks{}, []string{"--join", own, "--gossip", own}, []string{"--join", own, "this node"}},
		"another name":   {server.Hooks{}, []string{"--join", seed, "--cluster-name", "other"}, []string{"--cluster-name", "other", "waystation"}},
		"another key":    {server.Hooks{}, []string{"--join", seed, "--gossip-key-file", key}, []string{"--join", "--gossip-key-file", seed}},
		"another format": {server.Hooks{StorageFormat: storage.StateFormat + 1}, []string{"--join", seed, "--name", "newer"}, []string{"format " + strconv.Itoa(storage.StateFormat+1), "update"}},
	} {
		tries.Go(func() { t.Run(name, func(t *testing.T) { says(t, refusalWith(t, x.hooks, x.flags...), x.want...) }) })
	}
	tries.Wait()
	if n := len(first.describe().GetNodes()); n != 1 {
		t.Errorf("%d nodes", n)
	}
	first.publish("acme/api", "x")
}

// TestCopiedFolder: a copy of a data folder does not run beside the original.
func TestCopiedFolder(t *testing.T) {
	t.Parallel()
	first, dir := start(t, dataDir(t)), dataDir(t)
	second := start(t, dir, joining(first, "second"))
	second.stop()
	copied := dataDir(t)
	testkit.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
	second = start(t, dir, joining(first, "second"))
	// Either gossip or a peer notices the copy first, and their messages differ.
	says(t, refusal(t, "--data-dir", copied, "--join", first.Addresses.Gossip, "--name", "second"), "a copy of this", "--data-dir")
	if got := second.publish("acme/api", "x"); got.Sequence != "1" {
		t.Errorf("receipt %+v", got)
	}
	await(t, "both nodes to be up", func() bool { return first.state("test") == "up" && first.state("second") == "up" })
}

// A removed node stops, and stops again if it is restarted. A new node may reuse its name.
func TestRemovedNodeComesBack(t *testing.T) {
	t.Parallel()
	first, dir := start(t, dataDir(t)), dataDir(t)
	second := start(t, dir, joining(first, "second"))
	first.remove("second")
	says(t, second.end(), "removed", "--data-dir")
	says(t, refusal(t, "--data-dir", dir, "--join", first.Addresses.Gossip, "--name", "second"), "removed", "--data-dir")
	first.publish("acme/api", "x")
	third := start(t, dataDir(t), joining(first, "second"))
	third.publish("acme/api", "x")
	if n := len(first.describe().GetNodes()); n != 2 {
		t.Errorf("%d nodes", n)
	}
}

// A node with a wrong clock leads all raft groups. Once other nodes join, the first node must report the problem and transfer its
// leaderships. It must not lead again while its clock is wrong.
func TestWrongClock(t *testing.T) {
	t.Parallel()
	wrong := startWith(t, dataDir(t), server.Hooks{ClockOffset: 2 * time.Hour})
	second := start(t, dataDir(t), joining(wrong, "second"))
	start(t, dataDir(t), joining(wrong, "third"))
	start(t, dataDir(t), joining(wrong, "fourth")) // so that each is to lead its share
	leads := func() uint32 { return wrong.member("test").GetLeaders() }
	await(t, "three voters, and the others to lead", func() bool { return replicated(second.describe(), 3) && leads() == 0 })
	for end := time.Now().Add(2 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if n := leads(); n != 0 {
			t.Fatalf("it was given %d partitions", n)
		}
	}
	for _, n := range []*node{second, wrong} {
		await(t, n.Name+" to name the wrong clock", func() bool { return strings.HasPrefix(n.state("test"), "clock off by ") })
	}
	await(t, "the event", func() bool { return strings.Contains(wrong.said.String(), "event=clock_off") })
	wrong.publish("acme/api", "x")
}

// A node with an older storage format cannot join, and a former member with it is refused when it
// returns. Both are told which side to update, and the other nodes continue.
func TestPreviousFormatBesideTheNewOne(t *testing.T) {
	t.Parallel()
	newer := server.Hooks{StorageFormat: storage.StateFormat + 1}
	older, now := strconv.Itoa(storage.StateFormat), strconv.Itoa(storage.StateFormat+1)
	first, dir := startWith(t, dataDir(t), newer), dataDir(t)
	says(t, refusal(t, "--join", first.Addresses.Gossip, "--name", "older"), "storage format "+older, now, "update the older build")
	second := startWith(t, dir, newer, joining(first, "second"))
	second.stop()
	says(t, refusal(t, "--data-dir", dir, "--join", first.Addresses.Gossip, "--name", "second"), "storage format", older, now, "update the older")
	first.publish("acme/api", "x")
	second = startWith(t, dir, newer, joining(first, "second"))
	second.publish("acme/api", "x")
}
