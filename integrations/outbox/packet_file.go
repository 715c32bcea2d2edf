package outbox

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/protocol/reponame"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A packet's file consists of packetMagic, a CRC-32C of the remaining bytes, and an encoded CodePacket whose first field is repo_id.
const (
	packetMagic = "WSO1"
	headerBytes = len(packetMagic) + 4
)

var errDamaged = errors.New("the file is damaged: drop it, and send the packet again from its source")

// ifTooLargeField is the number of an extra protobuf field that follows the CodePacket in a packet's file. The field is
// never sent. Its value is a second CodePacket, whose metadata store Packet.IfTooLarge.
const ifTooLargeField = 1000

// Packet is a packet to store.
type Packet struct {
	client.Packet
	// IfTooLarge is extra metadata for the case that the node refuses the content as too large. If IfTooLarge is not
	// empty, the packet is then resent with these metadata and without content, instead of being set aside.
	IfTooLarge map[string]string
	// If Producer is set, it replaces the random producer name. Set it if the same ordered packet may be stored again after
	// a crash. The caller must never use the same name for another packet.
	Producer string
}

// CheckPacket returns an error if p is invalid. Every node would refuse such a packet.
func CheckPacket(p client.Packet) error {
	_, err := encode(Packet{Packet: p})
	return err
}

// encode validates p, and returns the content of its file.
func encode(p Packet) ([]byte, error) {
	limits := wire.DefaultLimits()
	if _, err := reponame.Canonical(p.RepoID); err != nil {
		return nil, fmt.Errorf("repo_id: %w", err)
	}
	if most := limits.RepoID - wire.UnorderedSuffixLen; p.Unordered && len(p.RepoID) > most {
		return nil, fmt.Errorf("repo_id: has %d bytes, at most %d are allowed for an unordered packet", len(p.RepoID), most)
	}
	if p.TimerIn != 0 || !p.TimerAt.IsZero() || p.Timer != "" {
		return nil, errors.New("timer: cannot wait in an outbox, where it could miss its time or its cancel: send it directly")
	}
	fields := fieldsOf(p)
	data := append(make([]byte, 0, headerBytes+wire.SizePacket(fields)), packetMagic...)
	data = wire.AppendPacket(data[:headerBytes], fields)
	if len(p.IfTooLarge) > 0 {
		data = protowire.AppendTag(data, ifTooLargeField, protowire.BytesType)
		data = protowire.AppendBytes(data, wire.AppendPacket(nil, &wire.PacketFields{Metadata: p.IfTooLarge}))
	}
	binary.LittleEndian.PutUint32(data[len(packetMagic):], wire.ContentCRC(data[headerBytes:]))
	var parsed wire.Packet
	if err := parsed.Parse(data[headerBytes:]); err != nil {
		return nil, err
	}
	return data, parsed.Validate(&limits)
}

// fieldsOf returns the fields to send for p. They include a producer position or a packet id, so that the node can recognise a resend.
func fieldsOf(p Packet) *wire.PacketFields {
	f := &wire.PacketFields{
		RepoID: p.RepoID, Content: p.Content, Metadata: p.Metadata, PacketID: p.PacketID, Priority: uint8(p.Priority),
		Encoding: uint8(p.ContentEncoding), Kind: p.Kind, TimeToLive: p.TimeToLive, DeliverAfter: p.DeliverAfter,
		CreatedAt: p.CreatedAt, Traceparent: p.Traceparent, Cost: p.Cost, Unordered: p.Unordered, IDByContent: p.IDByContent,
		IDWindow: p.IDWindow, ForgetIdle: p.ForgetIdle, FirstWins: p.FirstWins, HasCRC: true, CRC: wire.ContentCRC(p.Content),
	}
	switch {
	case !p.Unordered:
		f.Producer, f.Epoch, f.Sequence = cmp.Or(p.Producer, rand.Text()), 1, 1
	case p.PacketID == "" && !p.IDByContent:
		// The node must recognize a resend, but an unordered packet cannot use a producer's position. Give it an id instead. The Webhook flag
		// makes the node remember that id for days instead of an hour, and no window may shorten that.
		f.PacketID, f.Webhook, f.IDWindow = rand.Text(), true, 0
	}
	return f
}

// readPacket reads a packet and its IfTooLarge metadata from a file. It returns errDamaged if the file is corrupt.
func readPacket(path string) (p *waystationv1.CodePacket, ifTooLarge map[string]string, _ error) {
	limits := wire.DefaultLimits()
	data, err := readStart(path, headerBytes+limits.MessageBytes())
	if err != nil {
		return nil, nil, err
	}
	p = &waystationv1.CodePacket{}
	if len(data) <= headerBytes || !bytes.HasPrefix(data, []byte(packetMagic)) ||
		binary.LittleEndian.Uint32(data[len(packetMagic):]) != wire.ContentCRC(data[headerBytes:]) || proto.Unmarshal(data[headerBytes:], p) != nil {
		return nil, nil, errDamaged
	}
	var other waystationv1.CodePacket
	if field, _, n := protowire.ConsumeTag(p.ProtoReflect().GetUnknown()); field == ifTooLargeField {
		value, _ := protowire.ConsumeBytes(p.ProtoReflect().GetUnknown()[n:])
		p.ProtoReflect().SetUnknown(nil)
		if proto.Unmarshal(value, &other) != nil {
			return nil, nil, errDamaged
		}
	}
	return p, other.GetMetadata(), nil
}

// peekRepo reads only the repository's name from a packet's file. It returns "" if the name cannot be read.
func peekRepo(path string) string {
	data, err := readStart(path, headerBytes+wire.DefaultLimits().RepoID+3)
	if err != nil || len(data) <= headerBytes {
		return ""
	}
	name, _ := protowire.ConsumeString(data[headerBytes+1:])
	return composed(name)
}

// composed returns the canonical Unicode form of a repository's name, so that all spellings of the name share one queue.
func composed(repo string) string {
	name, _ := reponame.Canonical(repo) // encode validated the name when the packet was stored
	return name
}

func readStart(path string, most int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, int64(most)))
}

// entry is a packet's file in a listing.
type entry struct {
	number, size int64
	stored       time.Time
}

// nameDigits is the length of a packet's file name. Names are padded with zeros, so that `ls` lists the packets in order.
const nameDigits = 16

func (o *Outbox) packetPath(dir string, number int64) string {
	return o.path(dir, fmt.Sprintf("%0*d", nameDigits, number))
}

// numberOf returns the number in a file's name, or 0 if the file is not a packet.
func numberOf(name string) int64 {
	number, err := strconv.ParseUint(name, 10, 63)
	if err != nil || len(name) != nameDigits {
		return 0
	}
	return int64(number)
}

// stat returns a packet's entry, and reports whether the packet exists in dir.
func (o *Outbox) stat(dir string, number int64) (entry, bool, error) {
	info, err := os.Lstat(o.packetPath(dir, number))
	if errors.Is(err, fs.ErrNotExist) {
		return entry{}, false, nil
	} else if err != nil {
		return entry{}, false, fmt.Errorf("read outbox: %w", err)
	}
	return entry{number, info.Size(), info.ModTime()}, true, nil
}

// list returns the packets in dir, oldest first.
func (o *Outbox) list(dir string) (files []entry, _ error) {
	names, err := os.ReadDir(o.path(dir))
	if err != nil {
		return nil, fmt.Errorf("read outbox: %w", err)
	}
	for _, name := range names {
		if number := numberOf(name.Name()); number > 0 {
			if e, found, err := o.stat(dir, number); err != nil {
				return nil, err
			} else if found {
				files = append(files, e)
			}
		}
	}
	return files, nil
}

func (o *Outbox) listAll() (waiting, aside []entry, err error) {
	waiting, err = o.list(waitingDir)
	aside, other := o.list(asideDir)
	return waiting, aside, cmp.Or(err, other)
}

func lastNumber(files []entry) int64 {
	if len(files) == 0 {
		return 0
	}
	return files[len(files)-1].number
}

// hasPackets reports whether dir contains a packet. It stops reading at the first packet.
func (o *Outbox) hasPackets(dir string) (bool, error) {
	f, err := os.Open(o.path(dir))
	if err != nil {
		return false, fmt.Errorf("read outbox: %w", err)
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(16)
		switch {
		case slices.ContainsFunc(names, func(name string) bool { return numberOf(name) > 0 }):
			return true, nil
		case errors.Is(err, io.EOF):
			return false, nil
		case err != nil:
			return false, fmt.Errorf("read outbox: %w", err)
		}
	}
}
