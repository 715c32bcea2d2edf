package wire

import (
	"crypto/sha256"
	"encoding/hex"
)

// A send is a next packet for another repository. The leader of its source publishes it like any sender, with a position. The
// producer of that position stands for the source repository.

// sendPrefix starts the names of these producers. The public API refuses it.
const sendPrefix = "~send:"

// IsSendProducer reports whether a position's producer is that of sends.
func IsSendProducer[T ~[]byte | ~string](producer T) bool {
	return len(producer) >= len(sendPrefix) && string(producer[:len(sendPrefix)]) == sendPrefix
}

// WithSendPosition appends the position of a send to its encoded CodePacket. The source is a repository's plain name.
func WithSendPosition(packet []byte, source string, epoch, sequence uint64) []byte {
	sum := sha256.Sum256([]byte(source))
	return AppendPacket(packet, &PacketFields{Producer: sendPrefix + hex.EncodeToString(sum[:12]), Epoch: epoch, Sequence: sequence})
}

// isSendPosition reports whether an encoded Position is that of a send.
func isSendPosition(position []byte) (yes bool) {
	for s := scan(position); s.next(); {
		if s.key == 1<<3|bytes {
			yes = IsSendProducer(s.bytes)
		}
	}
	return yes
}
