package server_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const marker = "the bytes that are to be found on the disk, number "

// TestVerifyAgrees: after some work of all kinds the replicas are the same, under
// load too.
func TestVerifyAgrees(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	for i := range 40 {
		nodes[i%3].publish(fmt.Sprintf("acme/r%d", i%8), fmt.Sprint(marker, i))
	}
	for _, d := range nodes[1].pull("default", `{"max":10,"wait_ms":3000}`) {
		d.settle(nodes[2], "default", "done", nil)
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				nodes[0].http("POST", fmt.Sprintf("/v1/repos/acme/r%d/packets", i%8), "more", nil)
			}
		}
	}()
	end := sync.OnceFunc(func() { close(stop); <-ended })
	defer end()
	nodes[1].agree(t, 3)
	end()
	r := nodes[2].agree(t, 3)
	payloads := uint64(0)
	for _, g := range r.GetGroups() {
		payloads += g.GetReplicas()[0].GetPayloads()
	}
	if m := nodes[1].backup(filepath.Join(t.TempDir(), "backup")); len(m.Files) != len(r.GetGroups()) {
		t.Errorf("a backup of %d groups of %d", len(m.Files), len(r.GetGroups()))
	}
	if payloads < 40-10 {
		t.Errorf("only %d payloads were read", payloads)
	}
}

// flip flips one bit wherever one of contents occurs in a folder's tables, and returns the number
// of flips.
func flip(t *testing.T, dir string, contents []string) (n int) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) == ".log" {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for _, content := range contents {
			middle := []byte(content[len(content)/2:][:64]) // alone in its block
			if i := bytes.Index(data, middle); i >= 0 {
				data[i] ^= 4
				n++
			}
		}
		return os.WriteFile(path, data, 0o600)
	})
	testkit.NoError(t, err)
	return n
}

// A bit flips on one replica's disk. Verify finds it, the replica is rebuilt from the others, and
// no client reads the damaged data.
func TestFlippedBitIsRebuilt(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	const packets = 12
	want := map[string][]string{}
	for i := range packets {
		noise := make([]byte, 150<<10) // so that no table is compressed
		_, _ = rand.Read(noise)
		repo := fmt.Sprintf("acme/r%d", i%4)
		want[repo] = append(want[repo], string(noise))
		nodes[0].publish(repo, string(noise))
	}
	nodes[0].awaitWhole()
	for range 2 { // a start flushes the log's content into tables
		nodes[2].stop()
		nodes[2] = start(t, nodes[2].dir, joining(nodes[0], "third"))
	}
	nodes[2].stop()
	if n := flip(t, nodes[2].dir, slices.Concat(slices.Collect(maps.Values(want))...)); n == 0 {
		t.Fatal("the packets are nowhere on the disk")
	}
	wantRebuilt(t, nodes, want)
}

// wantContents reads a repository through the node, and checks the contents of its packets.
func (n *node) wantContents(repo string, want []string) {
	n.t.Helper()
	var r *waystationv1.ReadPacketsResponse
	await(n.t, "the packets of "+repo, func() bool {
		var err error
		r, err = n.rpc.ReadPackets(n.t.Context(), &waystationv1.ReadPacketsRequest{RepoId: repo, From: 1, Limit: 100})
		return err == nil
	})
	if !slices.EqualFunc(r.GetPackets(), want, func(p *waystationv1.StoredPacket, content string) bool {
		return string(p.GetPacket().GetContent()) == content
	}) {
		n.t.Fatalf("%s serves %d packets of %s, which are not the %d that were sent", n.Name, len(r.GetPackets()), repo, len(want))
	}
}

// wantRebuilt starts the third node, whose folder is damaged. It checks that a read or `verify` detects the
// damage, and that the replica is rebuilt. Every node must then serve the expected contents of each repository.
func wantRebuilt(t *testing.T, nodes [3]*node, contents map[string][]string) {
	t.Helper()
	nodes[2] = start(t, nodes[2].dir, joining(nodes[0], "third"))
	intact := func(asked ...*node) {
		for repo, want := range contents {
			for _, n := range asked {
				n.wantContents(repo, want)
			}
		}
	}
	intact(nodes[2])
	await(t, "all replicas whole again", func() bool {
		r := nodes[1].verify()
		for _, g := range r.GetGroups() {
			for _, x := range g.GetReplicas() {
				if x.GetDiffers() || x.GetDamaged() && x.GetNode() != "third" {
					t.Errorf("%v", x)
				}
			}
		}
		return strings.Contains(fmt.Sprint(nodes[0].describe().GetOperations()), "quarantined") &&
			replicated(nodes[1].describe(), 3) && len(faults(r, 3)) == 0
	})
	intact(nodes[:]...)
}

// flipState flips one bit in the largest table of a data folder's state, well before meta's
// records, which come last.
func flipState(t *testing.T, dir string) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "state", "*.sst"))
	testkit.NoError(t, err)
	var largest string
	var data []byte
	for _, path := range tables {
		b, err := os.ReadFile(path)
		testkit.NoError(t, err)
		if len(b) > len(data) {
			largest, data = path, b
		}
	}
	if len(data) < 64<<10 {
		t.Fatalf("the largest of %d tables has %d bytes", len(tables), len(data))
	}
	data[len(data)/3] ^= 16
	testkit.NoError(t, os.WriteFile(largest, data, 0o600))
}

// A bit flips in a table of records (not payloads) in one replica's state. A reader or verify
// detects it, no wrong data is served, and the replica is rebuilt.
func TestFlippedStateBitIsRebuilt(t *testing.T) {
	t.Parallel()
	const repos, each = 80, 50
	nodes := startCluster(t)
	want := map[string][]string{}
	for r := range repos {
		repo := fmt.Sprintf("acme/r%d", r)
		var body []string
		for k := range each {
			content := fmt.Sprintf("packet %d of repository %d", k, r)
			want[repo] = append(want[repo], content)
			body = append(body, fmt.Sprintf(`{"repo_id":%q,"packet_id":"p%d-%d","content":%q}`, repo, r, k, base64.StdEncoding.EncodeToString([]byte(content))))
		}
		packets := `{"packets":[` + strings.Join(body, ",") + `]}`
		await(t, "receipts", func() bool {
			var answer struct{ Results []struct{ Receipt *receipt } }
			if nodes[0].http("POST", "/v1/packets", packets, &answer, "Content-Type", "application/json") != 200 {
				return false
			}
			for _, x := range answer.Results {
				if x.Receipt == nil {
					return false
				}
			}
			return len(answer.Results) == each
		})
	}
	nodes[0].awaitCopies(3)
	nodes[2].stop()
	flipState(t, nodes[2].dir)
	wantRebuilt(t, nodes, want)
}

// overwriteInLog overwrites the first byte of content in the log of a node, which may be running.
func overwriteInLog(t *testing.T, dir, content string) {
	t.Helper()
	segments, _ := filepath.Glob(filepath.Join(dir, "log", "*.seg"))
	for _, path := range segments {
		data, _ := os.ReadFile(path)
		at := bytes.Index(data, []byte(content))
		if at < 0 {
			continue
		}
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		testkit.NoError(t, err)
		_, err = f.WriteAt([]byte{^content[0]}, int64(at))
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("%q is not in the log", content)
}

func damagedReplicas(r *waystationv1.VerifyClusterResponse) (n int) {
	for _, g := range r.GetGroups() {
		for _, x := range g.GetReplicas() {
			if x.GetDamaged() {
				n++
			}
		}
	}
	return n
}

// The node has the packet in memory, but after a restart it would have only the damaged file.
func TestVerifyFindsDamageBehindTheCaches(t *testing.T) {
	t.Parallel()
	const content = "the packet to damage"
	dir := dataDir(t)
	n := start(t, dir)
	// The log writes its last block again with each commit, which would undo the damage. So the
	// packet must end in a later block, even if it is compressed.
	noise := make([]byte, 6<<10)
	_, _ = rand.Read(noise)
	n.publish("acme/api", content+string(noise))
	n.agree(t, 1)
	overwriteInLog(t, dir, content)
	if r := n.verify(); damagedReplicas(r) != 1 {
		t.Errorf("verify must report one damaged replica: %v", r)
	}
}
