package wire

import "google.golang.org/protobuf/encoding/protowire"

// WithRepoName returns a copy of packet, an encoded CodePacket, with repo_id and sent_as replaced. An
// empty sentAs omits that field. packet must be valid protobuf.
func WithRepoName(packet []byte, repo, sentAs string) []byte {
	out := make([]byte, 0, len(packet)+sizeBytes(len(repo))+sizeBytes(len(sentAs)))
	out = appendBytes(out, 1<<3|byte(bytes), repo)
	for rest := packet; len(rest) > 0; {
		number, _, n := protowire.ConsumeField(rest)
		if n < 0 {
			break
		}
		if number != 1 && number != 14 {
			out = append(out, rest[:n]...)
		}
		rest = rest[n:]
	}
	return appendBytes(out, 14<<3|byte(bytes), sentAs)
}
