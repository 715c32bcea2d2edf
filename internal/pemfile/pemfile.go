// Package pemfile reads certificates and private keys, for every flag and option that names a PEM file. It refuses
// a file with a damaged certificate instead of skipping the certificate.
package pemfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/plaintext"
)

const (
	// maxFileBytes limits a file's size. It is far larger than a system's CA bundle, which has about 200 KiB.
	maxFileBytes     = 4 << 20
	wantCertificates = "want PEM, with BEGIN CERTIFICATE"
	wantPair         = "want a certificate and its key, both as PEM"
)

// Error is the type of all errors of this package.
type Error struct {
	Path string
	// Err describes the problem and its remedy. It does not repeat the file's path.
	Err error
}

func (e *Error) Error() string {
	if _, unreadable := errors.AsType[*os.PathError](e.Err); unreadable {
		return e.Err.Error()
	}
	return e.Path + " has " + e.Err.Error()
}

// Unwrap returns Err. It is an *os.PathError if the file cannot be read.
func (e *Error) Unwrap() error { return e.Err }

// Certificates returns the certificates in a file. A file without certificates is an error.
func Certificates(path string) ([]*x509.Certificate, error) {
	return readCertificates(path, wantCertificates)
}

// Plain returns the certificates in a file's content as plain PEM, which every library reads. The error's text follows "has".
func Plain(content []byte) (string, error) {
	list, err := parseCertificates(content, wantCertificates)
	var text []byte
	for _, c := range list {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return string(text), err
}

// Pool returns the certificates as a pool.
func Pool(list []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool
}

// KeyPair loads a private key and the first certificate that matches it. The returned chain continues with the
// issuers, and then with the file's other certificates. The two paths may name the same file.
func KeyPair(certPath, keyPath string) (*tls.Certificate, error) {
	list, err := readCertificates(certPath, wantPair)
	if err != nil {
		return nil, err
	}
	key, err := readKey(keyPath)
	if err != nil {
		return nil, err
	}
	for i, c := range list {
		pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}), key)
		if err == nil {
			pair.Leaf, pair.Certificate = c, chain(c, slices.Delete(list, i, i+1))
			return &pair, nil
		}
		if strings.Contains(err.Error(), "parse private key") { // crypto/tls exports no error value for this case
			return nil, &Error{keyPath, errors.New("a key that TLS cannot use: want RSA, ECDSA or Ed25519, as PKCS #8, PKCS #1 or SEC 1")}
		}
	}
	return nil, &Error{certPath, fmt.Errorf("no certificate for the key in %s (the private key does not match): %s", keyPath, wantPair)}
}

// chain puts each certificate before its issuer, as TLS 1.2 requires.
func chain(last *x509.Certificate, others []*x509.Certificate) [][]byte {
	ordered := [][]byte{last.Raw}
	for len(others) > 0 {
		next := max(0, slices.IndexFunc(others, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) }))
		last = others[next]
		ordered, others = append(ordered, last.Raw), slices.Delete(others, next, next+1)
	}
	return ordered
}

func readCertificates(path, want string) (list []*x509.Certificate, _ error) {
	data, err := read(path)
	if err == nil {
		list, err = parseCertificates(data, want)
	}
	if err != nil {
		return nil, &Error{path, err}
	}
	return list, nil
}

func parseCertificates(data []byte, want string) (list []*x509.Certificate, _ error) {
	blocks, err := decode(data)
	if err != nil {
		return nil, err
	}
	for i, b := range blocks {
		switch b.Type {
		case "CERTIFICATE":
			c, err := x509.ParseCertificate(b.Bytes)
			if err == nil {
				list = append(list, c)
			} else if len(blocks) == 1 || !strings.Contains(err.Error(), "negative serial number") { // older CA bundles contain a negative serial number
				return nil, fmt.Errorf("an invalid certificate in block %d: %w; replace or remove it", i+1, err)
			}
		case "TRUSTED CERTIFICATE", "X509 CERTIFICATE":
			return nil, fmt.Errorf("a %s in block %d: convert it with `openssl x509 -in FILE`", b.Type, i+1)
		case "PKCS7":
			return nil, errors.New("certificates as PKCS #7: convert them with `openssl pkcs7 -print_certs -in FILE`")
		}
	}
	if len(list) == 0 {
		return nil, missing("certificate", blocks, want)
	}
	return list, nil
}

// readKey returns the first private key in a file, as PEM.
func readKey(path string) ([]byte, error) {
	data, err := read(path)
	if err != nil {
		return nil, &Error{path, err}
	}
	blocks, err := decode(data)
	if err != nil {
		return nil, &Error{path, err}
	}
	switch i := slices.IndexFunc(blocks, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") }); {
	case i < 0:
		return nil, &Error{path, missing("private key", blocks, wantPair)}
	case blocks[i].Type == "ENCRYPTED PRIVATE KEY" || blocks[i].Headers["DEK-Info"] != "":
		return nil, &Error{path, errors.New("a key that is encrypted with a password: write it without one, with `openssl pkey -in FILE -out NEW`")}
	default:
		return pem.EncodeToMemory(blocks[i]), nil
	}
}

// boundary matches a BEGIN or END line that is no comment.
var boundary = regexp.MustCompile(`(?m)^[^#\n]*-(BEGIN|END) `)

// decode returns the PEM blocks of a file. It fails if pem.Decode has skipped a block, which that function does silently.
func decode(data []byte) (blocks []*pem.Block, _ error) {
	text := plaintext.Joined(data)
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("binary data, such as DER, PKCS #12 or joined UTF-16: want PEM in UTF-8, as `openssl x509 -inform der` or `openssl pkcs12 -nodes` writes it")
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	if len(boundary.FindAll(text, -1)) != 2*len(blocks) {
		return nil, errors.New("a damaged block: copy the file again, with its line breaks and without indentation")
	}
	return blocks, nil
}

func missing(what string, blocks []*pem.Block, want string) error {
	if len(blocks) > 0 {
		return fmt.Errorf("no %s in it, but a block %s: %s", what, blocks[0].Type, want)
	}
	return fmt.Errorf("no %s in it: %s", what, want)
}

func read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("more than %d MiB: want a PEM file", maxFileBytes>>20)
	}
	return data, err
}
