package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/protocol/apikey"
)

// WithKey makes the client send a key, as `waystation key create` prints it, or a token. An empty key means none, so
// WithKey(os.Getenv("WAYSTATION_KEY")) also works for a cluster that requires none.
//
// The client acts in the key's namespace. It uses TLS, with the system's roots, for every address except
// loopback; [WithTLS] and [WithTransportCredentials] override that.
func WithKey(key string) Option {
	return func(c *config) {
		if c.setKey(nil, nil); key != "" {
			c.setKey(credential.FixedKey(key))
		}
	}
}

// WithKeyFile is [WithKey] for the key or token in a file. The file is read again for new calls, so a rotated key
// or a renewed token needs no restart. If the file becomes unusable, the client logs that and keeps the previous key.
func WithKeyFile(path string) Option {
	return func(c *config) {
		warn := func(err error) {
			c.logger.Warn("the key file cannot be used, so the previous key stays in use", slog.Any("error", err))
		}
		if c.setKey(credential.KeyFileWithWarning(path, warn)); apikey.IsToken(path) && c.keyErr != nil {
			c.keyErr = errors.New("WithKeyFile needs a file's name, not a token: use WithKey")
		} else if c.keyErr != nil {
			c.keyErr = fmt.Errorf("%s: %w", apikey.Redact(path), c.keyErr)
		}
		c.access.Renews = true
	}
}

// WithTokenFunc is [WithKey] for the tokens of an OpenID Connect provider. The client calls the function when it needs a token, at most
// once a second, and never concurrently. So the function should cache its token, and must return when its context ends.
//
// If the function fails, the client logs that, keeps the previous token, and doubles the pause before each further call, up to 30 s.
// An expired token is a temporary failure: publishers and workers retry until the function returns a new one.
// Workers keep their leases when a token is renewed.
func WithTokenFunc(token func(context.Context) (string, error)) Option {
	return func(c *config) {
		c.access.UseTokens(token, func(err error) {
			c.logger.Warn("the token cannot be renewed, so the previous one stays in use", slog.Any("error", err))
		})
		if c.access.Renews, c.keyErr = true, nil; token == nil {
			c.keyErr = errors.New("WithTokenFunc needs a function")
		}
	}
}

func (c *config) setKey(key func() string, err error) {
	c.access.UseKey(key)
	c.access.Renews, c.keyErr = false, err
}

// WithTLS makes the client use TLS for all addresses. With a nil config it trusts the system's roots. See
// also [LoadTLS].
func WithTLS(config *tls.Config) Option {
	if config == nil {
		config = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return withAccess(func(a *credential.Config) { a.UseTLS(config) })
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
