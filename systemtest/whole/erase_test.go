package whole

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/waystation/waystation/client"
)

// erasable is a packet whose content is a secret. Its metadata, output, result and errors also contain the secret.
type erasable struct {
	packetKey
	send client.Packet
}

// newSecret returns a random text. Compression leaves such a text unchanged, so a search of the disks can find it.
func newSecret(rng *rand.Rand) string {
	b := make([]byte, 16)
	for i := range b {
		b[i] = pick(rng, byte('a'), 'A') + byte(rng.IntN(26))
	}
	return string(b)
}

// erase erases a packet that contains a secret text. It prefers the leased packet, and otherwise picks at random. It checks that no
// disk still contains the secret, and then ends the current series of operations.
func (e *pushEpisode) erase() {
	if e.ended || len(e.erasable) == 0 {
		return
	}
	at, d := e.w.rng.IntN(len(e.erasable)), e.lease
	inFlight := slices.IndexFunc(e.erasable, func(p erasable) bool { return d != nil && bytes.Equal(p.send.Content, d.Content) })
	if inFlight >= 0 {
		at = inFlight
	}
	p := e.erasable[at]
	write := func(offset int) {
		if inFlight >= 0 {
			e.do("POST", "/v1/groups/"+e.group+"/output", map[string]any{
				"repo_id": d.RepoID, "sequence": d.Sequence, "lease_token": d.LeaseToken, "offset": offset, "data": d.Content,
			}, &struct{}{}, http.StatusConflict)
		}
	}
	write(0)
	before := e.w.u.cluster.filesWith(p.send.Content)
	e.note("erase %v", p.packetKey)
	path := fmt.Sprintf("/v1/repos/%s/packets/%d?by=sequence&erase=true&wait_ms=30000", p.repo, p.sequence)
	for e.do("DELETE", path, nil, &struct{}{}, http.StatusAccepted) == http.StatusAccepted {
		e.w.u.awaitCalm()
	}
	if write(len(p.send.Content)); inFlight >= 0 { // the worker and the sender do not know of the erase
		l := e.lane(d.RepoID)
		if l.leased && !l.waiting[0].returned && p.send.PacketID != "" && p.send.Origin == "" {
			e.require(e.publish(&p.send).Duplicate, "a resend brings an erased packet back")
		}
		l.leased = false
		e.settle(pick(e.w.rng, "done", "dead"))
	}
	after := e.w.u.cluster.filesWith(p.send.Content)
	e.require(after == nil, "a confirmed erase has left the packet in %v", after)
	e.count(before != nil, "erased from the disks")
}

// filesWith searches the disks of all nodes, and returns the files that contain the given text.
func (c *cluster) filesWith(text []byte) (found []string) {
	for _, m := range c.machines {
		for paths := []string{m.dir}; len(paths) > 0; paths = paths[1:] {
			names, _ := m.fs.List(paths[0]) // the list is empty if the path is a file
			for _, name := range names {
				paths = append(paths, m.fs.PathJoin(paths[0], name))
			}
			if f, err := m.fs.Open(paths[0]); err == nil { // the node may have deleted the file meanwhile
				content, _ := io.ReadAll(f) // the content is empty if the path is a folder
				if _ = f.Close(); bytes.Contains(content, text) {
					found = append(found, paths[0])
				}
			}
		}
	}
	return found
}
