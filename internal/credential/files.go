package credential

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/internal/protocol/apikey"
)

// rereadInterval is how often a key's file is read at most. It is short, because a script may replace the file and revoke the old key at once.
const rereadInterval = 5 * time.Millisecond

// reread returns a function that caches the content of files for the given interval. If a reload fails, for example
// while the files are being replaced, the last good content stays in use. A pipe is read only once.
func reread[T any](interval time.Duration, read func() (T, error), paths ...string) (current func() T, _ error) {
	var mu sync.Mutex
	content, err := read()
	readAt := time.Now()
	return func() T {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) >= interval {
			if !slices.ContainsFunc(paths, IsPipe) {
				if next, err := read(); err == nil {
					content = next
				}
			}
			readAt = time.Now()
		}
		return content
	}, err
}

// IsPipe reports whether a file can be read only once. Examples are /dev/stdin and a shell's <(command).
func IsPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// KeyFile returns a Config.Key for the key or token in a file. A new one is used once it is in the file. While the
// file is missing or has no key, the previous one stays in use. The error does not name the file.
func KeyFile(path string) (func() string, error) { return KeyFileWithWarning(path, func(error) {}) }

// KeyFileWithWarning is KeyFile, and calls warn when a file that has worked becomes unusable.
func KeyFileWithWarning(path string, warn func(error)) (func() string, error) {
	worked := false
	return reread(rereadInterval, func() (string, error) {
		key, err := apikey.ReadKeyOrToken(path)
		if err != nil && worked {
			warn(err)
		}
		worked = err == nil
		return key, err
	}, path)
}

// LoadTLS builds a client's TLS configuration from PEM files: the CAs to trust (empty for the system's CAs), and
// an optional client certificate and key. The CAs are read only once.
func LoadTLS(ca, cert, key string) (*tls.Config, error) {
	var c Config
	err := c.LoadTLS(ca, cert, key)
	return c.TLS, err
}

// LoadTLS turns TLS on. ca is a PEM file with the CAs to trust; if it is empty, the system's CAs are trusted. cert and
// key are the PEM files of a client certificate, or are both empty. All three files are read again for each connection,
// so a renewal needs no restart.
func (c *Config) LoadTLS(ca, cert, key string) (err error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	var roots func() *x509.CertPool
	if ca != "" {
		roots, err = reread(0, func() (*x509.CertPool, error) {
			list, err := pemfile.Certificates(ca)
			return pemfile.Pool(list), err
		}, ca)
		if err != nil {
			return err
		}
		config.RootCAs = roots()
	}
	if (cert == "") != (key == "") {
		return errors.New("a client certificate needs both its file and that of its key")
	}
	if cert != "" {
		pair, err := reread(0, func() (*tls.Certificate, error) { return pemfile.KeyPair(cert, key) }, cert, key)
		if err != nil {
			return err
		}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair(), nil }
	}
	c.TLS, c.Plain, c.roots = config, false, roots
	return nil
}
