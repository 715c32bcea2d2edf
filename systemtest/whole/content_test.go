package whole

import (
	"bytes"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"strings"

	"github.com/waystation/waystation/client"
)

// contentFor returns the content for a key: the key and a newline, padded to size bytes with
// repetitions of the key.
func contentFor(key string, size int) []byte {
	b := make([]byte, 0, size+len(key)+1)
	for b = append(append(b, key...), '\n'); len(b) < size; {
		b = append(b, key[:min(len(key), size-len(b))]...)
	}
	return b
}

func keyOf(content []byte) string {
	key, _, _ := bytes.Cut(content, []byte{'\n'})
	return string(key)
}

// matches reports whether a delivery equals the packet that was sent.
func (p *sentPacket) matches(d *client.Delivery, decoded []byte) bool {
	return bytes.Equal(decoded, p.send.Content) && d.RepoID == p.repo() && d.Depth == p.depth() && d.Cost == p.send.Cost && d.Priority == p.send.Priority && d.Kind == p.send.Kind &&
		(p.send.PacketID == "" || d.PacketID == p.send.PacketID) && (len(p.send.Metadata) == 0 || maps.Equal(d.Metadata, p.send.Metadata))
}

// hashOf hashes its arguments. Tests use the hash instead of a random number when every attempt at a packet must make the same choice.
func hashOf(parts ...string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(strings.Join(parts, "")))
	return h.Sum32()
}

// draw returns a pseudo-random number below n, which is always the same for the same purpose, group and packet. Small numbers make
// the handler slow. Packets that are sent in bulk must rarely be slow, so their range is 20 times wider.
func (p *sentPacket) draw(n uint32, purpose, group string) uint32 {
	if p.bulk {
		n *= 20
	}
	return hashOf(purpose, group, p.key) % n
}

// resultSizes lie around three limits: for results that are kept hot, for results that share an
// entry, and for any result. Large sizes are rare, because each result is written dozens of times.
var resultSizes = []int{9_999, 10_001, 9_999, 10_001, 9_999, 10_001, 9_999, 10_001, 512 << 10, 512<<10 + 1, 1 << 20}

// resultFor returns the result that a group's workers return for a packet, or nil for none.
func resultFor(group, key string) []byte {
	seed := uint64(hashOf(group, key))
	n := int(seed>>8) % 3000
	switch {
	case n < 1500:
		return nil
	case n < 1500+len(resultSizes):
		n = resultSizes[n-1500]
	}
	if n > 10_001 && !*heavy {
		n = 10_001
	}
	value := contentFor(strings.Join([]string{"result", group, key}, " "), n)[:n]
	if n > 10_000 { // the relay compresses results, so only random bytes reach its limits
		rng := rand.New(rand.NewPCG(seed, 0))
		for i := 100; i < n; i++ {
			value[i] = byte(rng.Uint32())
		}
	}
	return value
}
