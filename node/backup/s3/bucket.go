// Package s3 is a small client for one bucket of S3-compatible storage. It has only the calls needed for backups. Start reading at
// [New], then request.go.
//
// Objects are written and read in pieces that fit in memory. Every request therefore has a bounded size and a timeout, and can be
// repeated. Credentials come from the caller, or from the service that [Config.ReadVariables] finds in the environment. The package
// never looks for a cloud's instance metadata service on its own.
//
// No library replaces it. minio-go refuses an endpoint with a path, and ignores Retry-After. With aws-sdk-go-v2, most of this
// package would stay, and the program would grow by a tenth.
package s3

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

// Config names a bucket, and says how to reach it.
type Config struct {
	Bucket string
	// Endpoint is the service's URL; empty means Amazon's endpoint for Region. The bucket's name
	// replaces {bucket} in it, and is otherwise appended to its path.
	Endpoint string
	Region   string
	// SessionToken is needed only with temporary credentials.
	AccessKeyID, SecretAccessKey, SessionToken string
	// Encryption asks the service to encrypt new objects: AES256, aws:kms or aws:kms:dsse. KMSKeyID names the key for the last two.
	// If they are empty, the bucket's default applies.
	Encryption, KMSKeyID string
	// RootCAs verify the service's certificate; nil means the system's.
	RootCAs *x509.CertPool
	// PieceBytes is the size of the pieces in which objects are written and read.
	PieceBytes int
	// RetryDelay is the pause before the first repetition of a request. It doubles with each further one.
	RetryDelay time.Duration
	// MaxAttempts limits the attempts for a request that fails temporarily; 0 means six attempts.
	MaxAttempts int
	// Transport sends all requests, including requests for credentials. If it is nil, the client uses RootCAs and the proxy that the environment specifies.
	Transport http.RoundTripper

	issuer issuer // if set, supplies temporary credentials instead of the keys above
}

// DefaultConfig returns a Config that lacks the bucket and the credentials.
func DefaultConfig() Config {
	return Config{Region: "us-east-1", PieceBytes: 16 << 20, RetryDelay: time.Second}
}

// Bucket is a client for one bucket. It is safe for concurrent use. Its methods block until the
// service has answered, and repeat requests that fail temporarily.
type Bucket struct {
	cfg       Config
	base      *url.URL
	issued    atomic.Pointer[issued]
	http      *http.Client
	versioned atomic.Bool
}

// New returns a client without contacting the service. The caller must call Close.
func New(cfg Config) (*Bucket, error) {
	base, err := cfg.baseURL()
	if err != nil {
		return nil, err
	}
	cfg.MaxAttempts = cmp.Or(cfg.MaxAttempts, defaultAttempts)
	var transport http.RoundTripper = &http.Transport{
		Proxy: proxyUnlessLocal(http.ProxyFromEnvironment), TLSClientConfig: &tls.Config{RootCAs: cfg.RootCAs, MinVersion: tls.VersionTLS12},
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
	return &Bucket{
		cfg: cfg, base: base,
		http: &http.Client{
			Transport: cmp.Or(cfg.Transport, transport), Timeout: requestTimeout,
			// A signature is valid for one host, and the data must reach no other.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// Close closes the client's connections.
func (b *Bucket) Close() { b.http.CloseIdleConnections() }

// URL returns an object's name for messages.
func (b *Bucket) URL(key string) string { return "s3://" + b.cfg.Bucket + "/" + key }

// baseURL returns the bucket's URL, without a slash at its end.
func (c *Config) baseURL() (*url.URL, error) {
	name := regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
	if !name.MatchString(c.Bucket) {
		return nil, fmt.Errorf("bucket %q: want letters, digits, dots and dashes", c.Bucket)
	}
	if !name.MatchString(c.Region) {
		return nil, fmt.Errorf("region %q: want a name such as eu-central-1", c.Region)
	}
	endpoint := strings.TrimRight(c.Endpoint, "/")
	switch {
	case endpoint != "":
	case !regexp.MustCompile(`^[a-z0-9-]+$`).MatchString(c.Bucket): // Amazon's wildcard certificate does not match a bucket name with dots
		endpoint = "https://" + amazonHost("s3", c.Region)
	default:
		endpoint = "https://{bucket}." + amazonHost("s3", c.Region)
	}
	if !strings.Contains(endpoint, "{bucket}") {
		endpoint += "/{bucket}"
	}
	return parseEndpoint(strings.ReplaceAll(endpoint, "{bucket}", c.Bucket))
}

// amazonHost returns the host of one of Amazon's services in a region.
func amazonHost(service, region string) string {
	domain := "amazonaws.com"
	switch {
	case strings.HasPrefix(region, "cn-"):
		domain = "amazonaws.com.cn"
	case strings.HasPrefix(region, "eusc-"):
		domain = "amazonaws.eu"
	}
	return service + "." + region + "." + domain
}

func parseEndpoint(endpoint string) (*url.URL, error) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		// The message omits the endpoint, which may contain a password.
		return nil, errors.New("endpoint: want a URL such as https://s3.example.com, without user, password or query")
	}
	return u, nil
}
