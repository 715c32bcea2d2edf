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

// runNames holds the names of a test's consumer group and repositories. They are unique to the
// test, so other work on a target is not affected.
type runNames struct {
	runID  uint32
	group  string
	prefix string
	repos  []string
	index  map[string]int

	openingRepo string // has a driver's first packet, which is no part of the load
}

// newRunNames ignores the seed: a second test with the same seed must not reuse the first test's
// repositories.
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
	n.openingRepo = n.prefix + "(opening)"
	for i, repo := range repos {
		name := shortenRepoID(n.prefix + repo)
		n.repos[i] = name
		n.index[name] = i
	}
	return n
}

// producer returns the test's producer name.
func (n *runNames) producer() string { return n.group }

// maxRepoID is the relay's limit, in bytes.
const maxRepoID = 512

// shortenRepoID truncates a name that exceeds the limit, and appends a checksum to keep it unique.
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

// packetOrigin classifies a packet that was delivered or read back.
type packetOrigin int

const (
	// foreignPacket was not sent by this test.
	foreignPacket packetOrigin = iota
	// ownPacket is exactly what this test sent.
	ownPacket
	// corruptPacket is in one of this test's repositories but was not sent there in this form.
	corruptPacket
)

// identify classifies a packet and returns its repository and index. repo is not valid for a
// foreign packet.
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

// fillPacket sets p's repository, content and mark, and its id if withID is set.
func (n *runNames) fillPacket(p *client.Packet, packet workload.Packet, index uint32, withID bool) {
	mark := workload.Mark{Run: n.runID, Repo: uint32(packet.Repo), Index: index}
	metadata := p.Metadata
	*p = client.Packet{RepoID: n.repos[packet.Repo], Content: packet.Content}
	if packet.Writable {
		mark.Restamp(packet.Content)
	} else {
		if metadata == nil {
			metadata = make(map[string]string, 2)
		}
		metadata[workload.MarkKey] = mark.Text(packet.Sum)
		if packet.Path != "" {
			metadata["path"] = packet.Path
		}
		p.Metadata = metadata
	}
	if withID {
		p.PacketID = mark.Text(0)
	}
}
