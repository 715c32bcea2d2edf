package server_test

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/server"
)

func incompressible(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return base64.StdEncoding.EncodeToString(data)
}

func (n *node) setStates(count, size int) {
	n.t.Helper()
	for i := range count {
		n.must("POST /v1/groups/g/state", fmt.Sprintf(`{"repo_id":"r%d","state":%q}`, i, incompressible(size)), nil)
	}
}

func TestFullDiskRefusesAllThatWorkersStoreAndDeletingFreesIt(t *testing.T) {
	t.Parallel()
	const states, size = 40, 200 << 10
	var disk setDisk
	n := disk.start(t)
	n.must("POST /v1/groups", `{"name":"g","stateful":true}`, nil)
	n.setStates(states, size)
	n.publish("r0", "x")
	d := n.take("g", 1, `,"lease_ms":600000`)[0]
	n.stop() // so that the states are in the files
	n = disk.startIn(t, n.dir)
	disk.shrinkTo(n, shortFree)
	lease, large := fmt.Sprintf(`"repo_id":"r0","sequence":"1","lease_token":%q`, d.LeaseToken), incompressible(2000)
	done := func(fields string) string { return `{"settlements":[{` + lease + `,"outcome":"done",` + fields + `}]}` }
	await(t, "refusals", func() bool {
		status, _ := n.request("POST", "/v1/groups/g/state", `{"repo_id":"other","state":"eA=="}`)
		return status == http.StatusTooManyRequests
	})
	for _, x := range [][2]string{
		{"settle", done(`"state":"` + large + `"`)},
		{"settle", done(`"result":"` + large + `"`)},
		{"settle", done(`"next":[{"timer_in":"60s"}]`)},
		{"settle", done(`"next":[{"repo_id":"other"}]`)},
		{"checkpoint", `{` + lease + `,"data":"` + large + `"}`},
		{"output", `{` + lease + `,"data":"` + large + `"}`},
	} {
		var answer []byte
		await(t, "an answer of the leader", func() bool {
			var status int
			status, answer = n.request("POST", "/v1/groups/g/"+x[0], x[1])
			return status != http.StatusServiceUnavailable
		})
		says(t, fmt.Errorf("%s: %s", x[0], answer), "RESOURCE_EXHAUSTED", "disk")
	}
	_, findings := n.request("GET", "/v1/findings", "")
	testkit.Equal(t, "the finding names states", strings.Contains(string(findings), "a purge"), true)

	n.must("POST /v1/groups/g/settle", done(`"state":"eA=="`), nil)
	if bytes := filesBytes(filepath.Join(n.dir, "state")); bytes < states*size/2 {
		t.Fatalf("the states take only %d KiB", bytes>>10)
	}
	for i := range states {
		n.must(fmt.Sprintf("DELETE /v1/groups/g/state?repo=r%d", i), "", nil)
	}
	await(t, "the states to leave the disk", func() bool { return filesBytes(filepath.Join(n.dir, "state")) < states*size/4 })
}

// storedKinds has, for each kind of bytes that a worker stores, its request and the fields around the bytes.
var storedKinds = map[string][2]string{
	"states":      {"settle", `"state":%q`},
	"results":     {"settle", `"result":%q`},
	"timers":      {"settle", `"next":[{"timer_in":"3600s","timer":"t","content":%q}]`},
	"sends":       {"settle", `"next":[{"repo_id":"target","content":%q}]`},
	"checkpoints": {"checkpoint", `"data":%q`},
	"output":      {"output", `"data":%q`},
}

// store stores about 200 KB for a delivery, and reports whether the disk had room.
func (n *node) store(d delivery, kind string) bool {
	n.t.Helper()
	path, fields := storedKinds[kind][0], fmt.Sprintf(storedKinds[kind][1], incompressible(200_000))
	body := fmt.Sprintf(`{"repo_id":%q,"sequence":%q,"lease_token":%q,%s}`, d.RepoID, d.Sequence, d.LeaseToken, fields)
	if path == "settle" {
		body = `{"settlements":[{"outcome":"done",` + body[1:] + `]}`
	}
	var answer json.RawMessage
	status := n.resend("POST", "/v1/groups/g/"+path, body, &answer)
	if refused := strings.Contains(string(answer), "RESOURCE_EXHAUSTED"); refused || status == http.StatusOK {
		return !refused
	}
	n.t.Fatalf("%s: status %d: %s", kind, status, answer)
	return false
}

// Workers fill a real folder with one kind of bytes, or with a mix. The node must stay up, the backlog can be worked off, and deleting
// makes room for senders.
func TestEveryKindOfStoredBytesObeysTheDisk(t *testing.T) {
	t.Parallel()
	const reserve, size, packets = 48 << 20, 96 << 20, 600
	all := slices.Sorted(maps.Keys(storedKinds))
	for _, kinds := range append(slices.Collect(slices.Chunk(all, 1)), all) {
		t.Run(strings.Join(kinds, "+"), func(t *testing.T) {
			dir, random := dataDir(t), mathrand.New(mathrand.NewPCG(1, 1))
			left := freeOnDiskOf(dir, size)
			n := startWith(t, dir, server.Hooks{DiskFree: left}, func(c *config.Config) { c.Limits.DiskReserve, c.Partitions = reserve, 2 })
			n.must("POST /v1/groups", `{"name":"g","stateful":true,"repos":["r/*"]}`, nil)
			n.must("POST /v1/groups", `{"name":"target","repos":["target"]}`, nil)
			for i := range packets {
				n.publish(fmt.Sprint("r/", i), "x")
			}
			leased := n.take("g", packets, `,"lease_ms":600000`)
			stored := slices.IndexFunc(leased, func(d delivery) bool { return !n.store(d, kinds[random.IntN(len(kinds))]) })
			if stored < 20 || left() < reserve/4 {
				t.Fatalf("the first refusal came after %d packets, with %d MiB free", stored, left()>>20)
			}
			for _, d := range leased[stored:] {
				await(t, "a settlement", func() bool { return d.settle(n, "g", "done", nil) == http.StatusOK })
			}
			for _, d := range leased[:stored] {
				n.must("DELETE /v1/timers?name=t&repo="+d.RepoID, "", nil)
			}
			n.must("DELETE /v1/groups/g", "", nil)
			n.must("DELETE /v1/groups/target", "", nil)
			await(t, "room for senders", func() bool { return left() > reserve && n.refused("acme/api") == "" })
		})
	}
}

func TestForeignFileIsNoReasonForAPurge(t *testing.T) {
	t.Parallel()
	var disk setDisk
	n := disk.start(t)
	disk.shrinkTo(n, refusingFree)
	await(t, "the finding", func() bool {
		_, findings := n.request("GET", "/v1/findings", "")
		return strings.Contains(string(findings), "Delete other files from this disk")
	})
}
