package forward

import (
	"bufio"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/messages/plaintext"
)

// Key is a secret that requests are signed with.
type Key []byte

const (
	keyPrefix = "whsec_"
	// minKeyBytes and maxKeyBytes are what Standard Webhooks asks of a secret, in bytes.
	minKeyBytes, maxKeyBytes = 24, 64
	maxKeys                  = 8
)

// ReadKeys reads keys, one a line: base64, with or without "whsec_" before it, of
// 24 to 64 bytes. Empty lines, and what begins with #, are passed. At most 8.
func ReadKeys(r io.Reader) ([]Key, error) {
	text, err := io.ReadAll(io.LimitReader(r, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("read keys: %w", err)
	}
	var keys []Key
	lines := bufio.NewScanner(bytes.NewReader(plaintext.UTF8(text)))
	for n := 1; lines.Scan(); n++ {
		text := strings.TrimSpace(lines.Text())
		if text == "" || text[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, keyPrefix))
		switch {
		case err != nil:
			return nil, fmt.Errorf("read keys: line %d is not base64", n) // not its text: it is a secret
		case len(key) < minKeyBytes || len(key) > maxKeyBytes:
			return nil, fmt.Errorf("read keys: line %d is a key of %d bytes, want %d to %d", n, len(key), minKeyBytes, maxKeyBytes)
		}
		keys = append(keys, key)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("read keys: %w", err)
	}
	if len(keys) == 0 || len(keys) > maxKeys {
		return nil, fmt.Errorf("read keys: %d of them, want 1 to %d", len(keys), maxKeys)
	}
	return keys, nil
}

// signatureHeader is the webhook-signatureHeader header: one signatureHeader a key, so that a service
// that knows the old key or the new one can check it while they are changed.
// The scheme is Standard Webhooks' (v1): HMAC-SHA256 of id.timestamp.body.
func signatureHeader(keys []Key, id string, at time.Time, body []byte) string {
	var b bytes.Buffer
	for i, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestampHeader(at) + "."))
		mac.Write(body)
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString("v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return b.String()
}

// timestampHeader is the webhook-timestamp header: seconds since 1970.
func timestampHeader(at time.Time) string { return strconv.FormatInt(at.Unix(), 10) }
