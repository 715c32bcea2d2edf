// Package apikey defines the text of a key: the prefix wsk_, 256 random bits, and the CRC-32 (IEEE) of
// the text before it, all in lower-case hexadecimal. The prefix and the checksum let a scanner recognise
// a leaked key, and let a node tell a damaged key from an unknown one.
//
// No error of this package contains a part of its input.
package apikey

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"

	"github.com/waystation/waystation/internal/plaintext"
)

const (
	// Prefix begins every key.
	Prefix = "wsk_"
	// Len is the length of every key.
	Len = len(Prefix) + 2*(randomBytes+crc32.Size)

	randomBytes = 32
	// minRecognised is how many digits after Prefix make a text a part of a key.
	minRecognised = 8
	// maxFileBytes leaves room for comments.
	maxFileBytes = 64 << 10
)

// Hash is what a cluster stores of a key. A key has too many random bits to be guessed, so a fast
// hash without salt is enough.
type Hash = [sha256.Size]byte

// New returns a new key.
func New() string {
	var random [randomBytes]byte
	_, _ = rand.Read(random[:]) // documented never to fail
	body := Prefix + hex.EncodeToString(random[:])
	return body + checksum(body)
}

func checksum(body string) string {
	return hex.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(body))))
}

// HashOf returns the hash of a key.
func HashOf(key string) Hash { return sha256.Sum256([]byte(key)) }

// Check returns an error that says why text is not a key, or nil.
func Check(text string) error {
	const bodyLen = Len - 2*crc32.Size
	switch {
	case !strings.HasPrefix(text, Prefix):
		return errors.New("this is not a key, which begins with " + Prefix + ": give the secret that `key create` printed, without quotes")
	case len(text) < Len:
		return fmt.Errorf("the key is cut off: it has %d of %d characters; copy it again", len(text), Len)
	case len(text) > Len:
		return fmt.Errorf("the key has %d characters instead of %d: remove what follows it", len(text), Len)
	case digitsAt(text[len(Prefix):]) != Len-len(Prefix) || text[bodyLen:] != checksum(text[:bodyLen]):
		return errors.New("the key does not match its checksum, so a character is wrong: copy it again")
	}
	return nil
}

// digitsAt returns the number of hexadecimal digits with which text begins.
func digitsAt(text string) int { return len(text) - len(strings.TrimLeft(text, "0123456789abcdef")) }

// Contains reports whether text contains a key, or the beginning of one.
func Contains(text string) bool { return Redact(text) != text }

// Redact returns text without the digits of the keys in it.
func Redact(text string) string {
	if !strings.Contains(text, Prefix) {
		return text
	}
	parts := strings.Split(text, Prefix)
	for i := 1; i < len(parts); i++ {
		if n := digitsAt(parts[i]); n >= minRecognised {
			parts[i] = "…" + parts[i][n:]
		}
	}
	return strings.Join(parts, Prefix)
}

// ReadFile returns the key in a file. The file may be UTF-8 or UTF-16, and may have empty lines and
// lines that begin with #. The error does not name the file.
func ReadFile(path string) (string, error) { return readFile(path, Check) }

func readFile(path string, check func(string) error) (string, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > maxFileBytes {
		return "", fmt.Errorf("has %d bytes: want a file with one key", info.Size())
	}
	data, err := os.ReadFile(path)
	if cause, ok := errors.AsType[*os.PathError](err); ok {
		return "", fmt.Errorf("cannot be read: %w: name a file that this user may read", cause.Err)
	}
	if err != nil {
		return "", err
	}
	return parseFile(data, check)
}

// Parse returns the key in the content of a file: see ReadFile.
func Parse(data []byte) (string, error) { return parseFile(data, Check) }

func parseFile(data []byte, check func(string) error) (key string, err error) {
	for _, line := range plaintext.Lines(data) {
		if key != "" {
			return "", errors.New("has more than one line: want a file with one key")
		}
		key = line
	}
	if key == "" {
		return "", errors.New("is empty: write a key into it")
	}
	if err := check(key); err != nil {
		return "", err
	}
	return key, nil
}
