package apikey

import (
	"crypto/rand"
	"errors"
	"strings"
)

// AccessKeyIDPrefix begins the id with which a client of SQS names its key.
const AccessKeyIDPrefix = "WSAK"

// NewAccessKeyID returns an id with 130 random bits.
func NewAccessKeyID() string { return AccessKeyIDPrefix + rand.Text() }

// CheckAccessKeyID returns an error unless text has the form that NewAccessKeyID returns.
func CheckAccessKeyID(text string) error {
	const base32, minRandom, maxRandom = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 26, 124
	if random, ok := strings.CutPrefix(text, AccessKeyIDPrefix); !ok || len(random) < minRandom || len(random) > maxRandom || strings.Trim(random, base32) != "" {
		return errors.New("this is not an access key id of Waystation: give the one that `key generate --sqs` has printed")
	}
	return nil
}
