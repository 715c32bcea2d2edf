package sqs

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"strings"

	"github.com/waystation/waystation/integrations/sqs/awswire"
	"github.com/waystation/waystation/internal/decode"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	handleVersion  = 1
	maxHandleBytes = 1024 // as in SQS
)

// handle is a receipt handle. It has all that any node needs to settle or renew a delivery. It is not a secret, because
// the node checks the caller's key at each call.
//
// Its text is base64 of the version, the two numbers as varints, the repository with its length, and a CRC-32. The
// checksum keeps a damaged handle from naming another message.
type handle struct {
	sequence, token uint64
	repo            string
}

func handleOf(d *waystationv1.Delivery) handle {
	return handle{d.GetSequence(), d.GetLeaseToken(), d.GetPacket().GetRepoId()}
}

func (h handle) String() string {
	b := append(make([]byte, 0, len(h.repo)+32), handleVersion)
	for _, n := range []uint64{h.sequence, h.token, uint64(len(h.repo))} {
		b = binary.AppendUvarint(b, n)
	}
	b = append(b, h.repo...)
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// parseHandle refuses a handle that is damaged, or that belongs to another queue.
func (q *queue) parseHandle(text string) (handle, error) {
	if text == "" {
		return handle{}, missing("ReceiptHandle")
	}
	if len(text) <= maxHandleBytes {
		b, err := base64.RawURLEncoding.DecodeString(text)
		d := decode.New(b)
		d.Byte()
		h := handle{sequence: d.Uvarint(), token: d.Uvarint(), repo: string(d.Bytes())}
		if err == nil && h.String() == text && strings.HasPrefix(h.repo, q.prefix) && isText(h.repo) {
			return h, nil
		}
		if q.mayBeDeleted && strings.HasPrefix(h.repo, "sqs/"+q.name+"/") { // the handle may be of a newer queue of that name
			return handle{}, errStaleQueue
		}
	}
	return handle{}, awswire.Errorf(awswire.ReceiptHandleIsInvalid, `The input receipt handle "%.1024s" is not a valid receipt handle.`, text)
}
