package access

import (
	"context"
	"crypto/cipher"
	"crypto/sha256"
	"strings"

	"github.com/waystation/waystation/internal/protocol/apikey"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// A client of SQS does not send its key. It sends an access key id, and a signature that only the key can produce. To check the
// signature, a node needs the key itself, and not just its hash. So the key is stored encrypted, with a secret that is derived from
// the access key id. That id is random, and only its hash is stored. Neither the stored record nor the id alone reveals the key.

// IsAccessKeyID reports whether an access key id is meant for Waystation. A cluster that requires no keys ignores other ids.
func IsAccessKeyID(id string) bool { return strings.HasPrefix(id, apikey.AccessKeyIDPrefix) }

// NewSigner returns what the cluster stores of a key and its access key id.
func NewSigner(key, accessKeyID string) *peerv1.StoredSigner {
	hash := sha256.Sum256([]byte(accessKeyID))
	return &peerv1.StoredSigner{IdHash: hash[:], SealedKey: signerCipher(accessKeyID).Seal(nil, nil, []byte(key), nil)}
}

func signerCipher(accessKeyID string) cipher.AEAD {
	return deriveCipher([]byte("waystation signer 1"), []byte(accessKeyID))
}

func (b *builder) addSigner(s *peerv1.StoredSigner) {
	if hash := s.GetIdHash(); len(hash) == sha256.Size {
		b.sealedKeys[[sha256.Size]byte(hash)] = s.GetSealedKey()
	}
}

// CheckConnection refuses a connection that lacks TLS or a client certificate, if the port requires them.
func (c *Caller) CheckConnection() error { return c.checkConn(true) }

// SigningKey returns the key that belongs to an access key id. It blocks briefly for an id that the node does not know.
// It does not identify the caller: once the signature is verified, the key must be passed to Identify.
func (c *Caller) SigningKey(ctx context.Context, accessKeyID string) (key string, _ error) {
	if apikey.Contains(accessKeyID) {
		return "", c.deny(unauthenticated(reasonMalformed, "the access key id is a secret key, which was now sent unprotected: rotate that key, and give it as the secret access key"))
	}
	if !IsAccessKeyID(accessKeyID) {
		return "", c.deny(unauthenticated(reasonMalformed, "this cluster requires a key, and its access key ids begin with %s: use the pair that `key create --sqs` prints", apikey.AccessKeyIDPrefix))
	}
	hash := sha256.Sum256([]byte(accessKeyID))
	if c.gate.current().sealedKeys[hash] == nil {
		if err := c.askForNewKeys(ctx); err != nil {
			return "", err
		}
	}
	plain, err := signerCipher(accessKeyID).Open(nil, nil, c.gate.current().sealedKeys[hash], nil)
	if err != nil {
		return "", c.deny(unauthenticated(reasonUnknown,
			"the cluster does not know this access key id: it belongs to another cluster or to a deleted namespace, or was replaced; check the endpoint, or ask for a new key"))
	}
	return string(plain), nil
}

// CountBadSignature counts the call as refused, because its signature is incomplete, wrong or too old.
func (c *Caller) CountBadSignature() { _ = c.deny(&denial{reason: reasonSignature}) }
