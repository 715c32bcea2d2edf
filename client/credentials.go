package client

import (
	"crypto/tls"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/protocol/apikey"
)

// WithKey makes the client send a key, as `waystation key create` prints it. An empty key means none, so
// WithKey(os.Getenv("WAYSTATION_KEY")) also works for a cluster that requires none.
//
// The client acts in the key's namespace. It uses TLS, with the system's roots, for every address except
// loopback; [WithTLS] and [WithTransportCredentials] override that.
func WithKey(key string) Option {
	return func(c *config) {
		if c.access.Key, c.keyErr = nil, nil; key != "" {
			c.access.Key, c.keyErr = credential.FixedKey(key)
		}
	}
}

// WithKeyFile is [WithKey] for the key in a file. The file is read again for new calls, so a rotated key
// needs no restart.
func WithKeyFile(path string) Option {
	return func(c *config) {
		if c.access.Key, c.keyErr = credential.KeyFile(path); c.keyErr != nil {
			c.keyErr = fmt.Errorf("%s: %w", apikey.Redact(path), c.keyErr)
		}
	}
}

// WithTLS makes the client use TLS for all addresses. With a nil config it trusts the system's roots. See
// also [LoadTLS].
func WithTLS(config *tls.Config) Option {
	if config == nil {
		config = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return withAccess(func(a *credential.Config) { *a = credential.Config{Key: a.Key, TLS: config} })
}

// WithTLSFiles turns TLS on, with the trusted CAs and the client certificate from PEM files (see [LoadTLS]).
// The files are read again for each connection, so they can be replaced without a restart.
func WithTLSFiles(caFile, certFile, keyFile string) Option {
	return func(c *config) {
		c.tlsErr, c.ownCredentials = c.access.LoadTLS(caFile, certFile, keyFile), false
	}
}

// WithoutTLS makes the client send its key without TLS, to any address. It is for a network that encrypts
// by itself.
func WithoutTLS() Option {
	return withAccess(func(a *credential.Config) { a.TLS, a.Plain = nil, true })
}

func withAccess(change func(*credential.Config)) Option {
	return func(c *config) {
		change(&c.access)
		c.tlsErr, c.ownCredentials = nil, false
	}
}

// LoadTLS returns a configuration for [WithTLS] from PEM files. caFile has the CAs that the client trusts; if caFile
// is empty, the client trusts the system's CAs. certFile and keyFile contain a client certificate and its key. Leave
// both empty to use no certificate. These two files are read again for each connection; caFile is read once.
func LoadTLS(caFile, certFile, keyFile string) (*tls.Config, error) {
	return credential.LoadTLS(caFile, certFile, keyFile)
}

func (c *config) validateKey() error {
	if c.keyErr != nil {
		return errors.New("key: " + c.keyErr.Error())
	}
	return c.tlsErr
}

// transportOption returns how a connection to addr is encrypted.
func (c *config) transportOption(addr string) grpc.DialOption {
	if c.ownCredentials {
		return grpc.WithTransportCredentials(c.credentials)
	}
	return grpc.WithTransportCredentials(c.access.Transport(addr))
}
