package forward

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/integrations/webhook"
	"github.com/waystation/waystation/internal/plaintext"
)

// Key is a secret that requests are signed with.
type Key []byte

const (
	keyPrefix = "whsec_"
	// minKeyBytes and maxKeyBytes are the key sizes that Standard Webhooks requires.
	minKeyBytes, maxKeyBytes = 24, 64
	maxKeys                  = 8
)

// ReadKeys reads 1 to 8 keys, one per line. A key is 24 to 64 bytes in base64. It may have the prefix "whsec_", may be
// quoted, and may follow NAME=. Empty lines and lines that start with # are skipped.
func ReadKeys(r io.Reader) ([]Key, error) {
	text, err := io.ReadAll(io.LimitReader(r, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("read keys: %w", err)
	}
	var keys []Key
	for n, line := range plaintext.Lines(text) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(webhook.BareSecret(line), keyPrefix))
		switch {
		case err != nil:
			return nil, fmt.Errorf("read keys: line %d is not base64", n) // without the text, which is secret
		case len(key) < minKeyBytes || len(key) > maxKeyBytes:
			return nil, fmt.Errorf("read keys: line %d is a key of %d bytes, want %d to %d", n, len(key), minKeyBytes, maxKeyBytes)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > maxKeys {
		return nil, fmt.Errorf("read keys: found %d, want 1 to %d", len(keys), maxKeys)
	}
	return keys, nil
}

// signatureHeader returns the Webhook-Signature header. It has one signature per key, so that
// during a key rotation a service can verify it with the old or the new key. The scheme is v1 of
// Standard Webhooks: HMAC-SHA256 of id.timestamp.body.
func signatureHeader(keys []Key, id string, at time.Time, body []byte) string {
	signatures := make([]string, len(keys))
	for i, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestampHeader(at) + "."))
		mac.Write(body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}

// timestampHeader returns the Webhook-Timestamp header, in Unix seconds.
func timestampHeader(at time.Time) string { return strconv.FormatInt(at.Unix(), 10) }
