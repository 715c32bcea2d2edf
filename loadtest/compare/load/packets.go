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

// markSize is the size of a packet's header: its send time, its repository, and its number in that
// repository.
const markSize = 8 + 4 + 4

// mark is a packet's decoded header.
type mark struct {
	sent   time.Duration
	repo   int
	number uint32
}

func readMark(data []byte) (mark, error) {
	if len(data) < markSize {
		return mark{}, errors.New("packet is too short for its header")
	}
	return mark{
		sent: time.Duration(binary.BigEndian.Uint64(data)), repo: int(binary.BigEndian.Uint32(data[8:])),
		number: binary.BigEndian.Uint32(data[12:]),
	}, nil
}

// packetSource generates the packets of some repositories. It is not safe for concurrent use.
type packetSource struct {
	clock *clock
	// repos, subjects and numbers hold each repository's index, subject and packet count.
	repos    []int
	subjects []string
	numbers  []uint32
	random   *mathrand.Rand
	idPrefix string
	id       uint64
}

// newPacketSource returns the source for one connection. Each repository uses one connection, so
// its packets stay in order.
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

// newMessages returns n reusable messages with random content. With thousands in rotation nothing
// repeats within a compressor's window, and generating new bytes for each packet would cost more
// than everything else.
func (r *testRun) newMessages(n int) []*nats.Msg {
	all := make([]*nats.Msg, n)
	for i := range all {
		data := make([]byte, r.Size)
		_, _ = rand.Read(data) // never fails
		all[i] = &nats.Msg{Data: data, Header: nats.Header{nats.MsgIdHdr: {""}}}
	}
	return all
}

// fill turns m into the next packet.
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
