package server_test

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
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
