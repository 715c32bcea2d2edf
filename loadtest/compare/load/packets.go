package load

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"strconv"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go"
)

// markSize is the size of a packet's header: its send time, its repository, and its number in that repository.
// Generated content starts with this header. A workload's packets carry the header in the message id instead, so that
// their content stays unchanged.
const markSize = 8 + 4 + 4

// mark is a packet's decoded header.
type mark struct {
	sent   time.Duration
	repo   int
	number uint32
}

func (m mark) put(data []byte) {
	binary.BigEndian.PutUint64(data, uint64(m.sent))
	binary.BigEndian.PutUint32(data[8:], uint32(m.repo))
	binary.BigEndian.PutUint32(data[12:], m.number)
}

func (r *testRun) readMark(header nats.Header, data []byte) (mark, error) {
	if r.dealer != nil {
		data, _ = base64.RawURLEncoding.DecodeString(header.Get(nats.MsgIdHdr)) // an invalid id fails the length check below
	}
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
	run *testRun
	// queue has the packets of a workload. It is nil if the source generates them.
	queue <-chan dealt
	// packed is the buffer for compressing a packet.
	packed []byte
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
		run: r, random: mathrand.New(mathrand.NewPCG(uint64(conn), 0)), idPrefix: fmt.Sprintf("%d-", conn),
	}
	first, step := conn, r.Connections
	if r.dealer != nil {
		p.queue, first, step = r.dealer.queues[conn], 0, 1
	}
	for repo := first; repo < r.Repos; repo += step {
		p.repos = append(p.repos, repo)
		p.subjects = append(p.subjects, fmt.Sprintf("packets.%d.repo-%06d", conn%r.Streams, repo))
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
		all[i] = &nats.Msg{Header: nats.Header{nats.MsgIdHdr: {""}}}
		if r.dealer == nil {
			all[i].Data = make([]byte, r.Size)
			_, _ = rand.Read(all[i].Data) // never fails
		}
	}
	return all
}

// fill writes the next packet into m. It returns false if the workload has ended.
func (p *packetSource) fill(m *nats.Msg) bool {
	if p.queue != nil {
		return p.fillFromQueue(m)
	}
	i := p.random.IntN(len(p.repos))
	p.numbers[i]++
	p.id++
	m.Subject = p.subjects[i]
	m.Header[nats.MsgIdHdr][0] = p.idPrefix + strconv.FormatUint(p.id, 36)
	mark{sent: p.run.clock.now(), repo: p.repos[i], number: p.numbers[i]}.put(m.Data)
	return true
}

func (p *packetSource) fillFromQueue(m *nats.Msg) bool {
	next, ok := <-p.queue
	if !ok {
		return false
	}
	p.numbers[next.Repo]++
	var id [markSize]byte
	mark{sent: cmp.Or(next.due, p.run.clock.now()), repo: next.Repo, number: p.numbers[next.Repo]}.put(id[:])
	m.Subject, m.Data = p.subjects[next.Repo], next.Content
	m.Header[nats.MsgIdHdr][0] = base64.RawURLEncoding.EncodeToString(id[:])
	if p.run.Compress {
		p.packed = s2.Encode(p.packed[:cap(p.packed)], next.Content)
		// Copy the data, because the publish methods keep it until the receipt. Only fast ingest makes its own copy at once.
		m.Data = p.packed
		if p.run.Method != Fast {
			m.Data = bytes.Clone(p.packed)
		}
	}
	return true
}
