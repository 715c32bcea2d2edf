package load

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
)

// markSize is what stands in front of a packet's random bytes: when it was sent, its
// repository, and its number in that.
const markSize = 8 + 4 + 4

// mark is what a packet says of itself.
type mark struct {
	sent   time.Duration
	repo   int
	number uint32
}

func readMark(data []byte) (mark, error) {
	if len(data) < markSize {
		return mark{}, errors.New("a packet that nobody sent")
	}
	return mark{
		sent: time.Duration(binary.BigEndian.Uint64(data)), repo: int(binary.BigEndian.Uint32(data[8:])),
		number: binary.BigEndian.Uint32(data[12:]),
	}, nil
}

// packetSource makes the packetSource of some repositories. It is for one goroutine.
type packetSource struct {
	clock *clock
	// repos are the repositories' numbers, subjects and how many packets they had.
	repos    []int
	subjects []string
	numbers  []uint32
	random   *mathrand.Rand
	idPrefix string
	id       uint64
}

// newPacketSource makes those of a connection's repositories: a repository has one, so that its
// newPacketSource stay in order.
func (r *testRun) newPacketSource(conn int) *packetSource {
	p := &packetSource{
		clock: &r.clock, random: mathrand.New(mathrand.NewPCG(uint64(conn), 0)), idPrefix: fmt.Sprintf("%d-", conn),
	}
	for repo := conn; repo < r.Repos; repo += r.Connections {
		p.repos = append(p.repos, repo)
		p.subjects = append(p.subjects, fmt.Sprintf("packets.%d.repo-%06d", repo%r.Streams, repo))
	}
	p.numbers = make([]uint32, len(p.repos))
	return p
}

// newMessages returns n with random content. They are filled again and again: with
// thousands in turn nothing repeats within a compressor's reach, and new bytes for
// each packet would cost more than all the rest.
func (r *testRun) newMessages(n int) []*nats.Msg {
	all := make([]*nats.Msg, n)
	for i := range all {
		data := make([]byte, r.Size)
		_, _ = rand.Read(data) // never errs
		all[i] = &nats.Msg{Data: data, Header: nats.Header{nats.MsgIdHdr: {""}}}
	}
	return all
}

// fill makes m the next packet.
func (p *packetSource) fill(m *nats.Msg) {
	i := p.random.IntN(len(p.repos))
	p.numbers[i]++
	p.id++
	m.Subject = p.subjects[i]
	m.Header[nats.MsgIdHdr][0] = p.idPrefix + strconv.FormatUint(p.id, 36)
	binary.BigEndian.PutUint64(m.Data, uint64(p.clock.now()))
	binary.BigEndian.PutUint32(m.Data[8:], uint32(p.repos[i]))
	binary.BigEndian.PutUint32(m.Data[12:], p.numbers[i])
}
