package drive

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"strings"
	"unicode/utf8"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/workload"
)

// runNames are what a run calls its things on the relay: never used before, so
// that a target's other work is left alone.
type runNames struct {
	runID  uint32
	group  string
	prefix string
	repos  []string
	index  map[string]int
}

// newRunNames is random whatever the seed is: a second run with one seed must not
// meet the first one's repositories.
func newRunNames(repos []string) *runNames {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	id := hex.EncodeToString(b[:])
	n := &runNames{
		runID:  binary.BigEndian.Uint32(b[:]),
		group:  "loadtest-" + id,
		prefix: "loadtest-" + id + "/",
		repos:  make([]string, len(repos)),
		index:  make(map[string]int, len(repos)),
	}
	for i, repo := range repos {
		name := shortenRepoID(n.prefix + repo)
		n.repos[i] = name
		n.index[name] = i
	}
	return n
}

// producer is the name under which the run publishes.
func (n *runNames) producer() string { return n.group }

// maxRepoID is the relay's limit, in bytes.
const maxRepoID = 512

// shortenRepoID shortens a name that is over the limit, and keeps it apart from others.
func shortenRepoID(name string) string {
	if len(name) <= maxRepoID {
		return name
	}
	sum := crc32.ChecksumIEEE([]byte(name))
	cut := name[:maxRepoID-9]
	for !utf8.ValidString(cut) {
		cut = cut[:len(cut)-1]
	}
	return cut + "-" + hex.EncodeToString(binary.BigEndian.AppendUint32(nil, sum))
}

// packetOrigin is what a packet that turned up somewhere is.
type packetOrigin int

const (
	// foreignPacket: of somebody else.
	foreignPacket packetOrigin = iota
	// ownPacket: exactly what was sent.
	ownPacket
	// corruptPacket: in one of our repositories, and not what was sent there.
	corruptPacket
)

// identify tells which packet this is. repo is of use unless it is foreign.
func (n *runNames) identify(repoID string, content []byte, metadata map[string]string) (what packetOrigin, repo int, index uint32) {
	if !strings.HasPrefix(repoID, n.prefix) {
		return foreignPacket, 0, 0
	}
	var mark workload.Mark
	var whole bool
	if text, inMetadata := metadata[workload.MarkKey]; inMetadata {
		mark, whole = workload.ParseMark(text, content)
	} else {
		mark, whole = workload.ReadStamp(content)
	}
	if !whole || mark.Run != n.runID || int(mark.Repo) >= len(n.repos) || n.repos[mark.Repo] != repoID {
		return corruptPacket, n.index[repoID], 0
	}
	return ownPacket, int(mark.Repo), mark.Index
}

// fillPacket gives the packet its mark and its names.
func (n *runNames) fillPacket(p *client.Packet, packet workload.Packet, index uint32, withID bool) {
	mark := workload.Mark{Run: n.runID, Repo: uint32(packet.Repo), Index: index}
	metadata := p.Metadata
	*p = client.Packet{RepoID: n.repos[packet.Repo], Content: packet.Content}
	if packet.Writable {
		mark.Stamp(packet.Content)
	} else {
		if metadata == nil {
			metadata = make(map[string]string, 2)
		}
		metadata[workload.MarkKey] = mark.Text(packet.Content)
		if packet.Path != "" {
			metadata["path"] = packet.Path
		}
		p.Metadata = metadata
	}
	if withID {
		p.PacketID = mark.Text(nil)
	}
}
