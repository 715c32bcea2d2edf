package pemfile

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// issued holds a certificate and its key. Each is stored in parsed form and as PEM text.
type issued struct {
	*x509.Certificate
	signer    ed25519.PrivateKey
	cert, key string
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func issue(t testing.TB, name string, by *issued) *issued {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	x := &issued{Certificate: &x509.Certificate{SerialNumber: big.NewInt(0x12345678), Subject: pkix.Name{CommonName: name}}, signer: private}
	if by == nil {
		by = x
	}
	der, err := x509.CreateCertificate(rand.Reader, x.Certificate, by.Certificate, public, by.signer)
	if err != nil {
		t.Fatal(err)
	}
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	x.Certificate, _ = x509.ParseCertificate(der)
	x.cert, x.key = encode("CERTIFICATE", der), encode("PRIVATE KEY", key)
	return x
}

func write(t testing.TB, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func asUTF16(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out = append(out, byte(unit), byte(unit>>8))
	}
	return string(out)
}

// Each function in forms imitates a change that can happen when a PEM file is saved or pasted.
var forms = map[string]func(string) string{
	"as it is":            func(s string) string { return s },
	"byte order mark":     func(s string) string { return "\ufeff" + s },
	"CRLF":                strings.NewReplacer("\n", "\r\n").Replace,
	"with a description":  func(s string) string { return "Bag Attributes\nsubject=CN = Größe\n" + s },
	"after a comment":     func(s string) string { return "\n# " + strings.ReplaceAll(s, "\n", "\n# ") + "\n" + s },
	"with key parameters": func(s string) string { return encode("EC PARAMETERS", []byte{6}) + s },
}

func TestJoinedFilesLoseNoCertificate(t *testing.T) {
	a, b := issue(t, "a", nil), issue(t, "b", nil)
	for first, saveFirst := range forms {
		for second, saveSecond := range forms {
			got, err := Certificates(write(t, saveFirst(a.cert)+saveSecond(b.cert)))
			if err != nil || !slices.EqualFunc(got, []*x509.Certificate{a.Certificate, b.Certificate}, (*x509.Certificate).Equal) {
				t.Errorf("%s, then %s: %d certificates, %v", first, second, len(got), err)
			}
		}
		if _, err := KeyPair(write(t, a.cert), write(t, saveFirst(a.key))); err != nil {
			t.Errorf("key %s: %v", first, err)
		}
	}
}

func TestFileMayBeUTF16OrLackItsLastLineBreak(t *testing.T) {
	a := issue(t, "a", nil)
	if _, err := KeyPair(write(t, asUTF16(a.cert)), write(t, strings.TrimSpace(a.key))); err != nil {
		t.Error(err)
	}
}

func TestChainMayBeInAnyOrder(t *testing.T) {
	root := issue(t, "root", nil)
	middle := issue(t, "intermediate", root)
	leaf := issue(t, "leaf", middle)
	for i, content := range []string{
		leaf.cert + middle.cert + root.cert + leaf.key,
		middle.cert + leaf.cert + leaf.key + root.cert,
		leaf.key + root.cert + middle.cert + leaf.cert,
	} {
		path := write(t, content)
		pair, err := KeyPair(path, path)
		if err != nil || !pair.Leaf.Equal(leaf.Certificate) || !slices.EqualFunc(pair.Certificate, [][]byte{leaf.Raw, middle.Raw, root.Raw}, bytes.Equal) {
			t.Errorf("order %d is not corrected: %v", i, err)
		}
	}
}

func TestUnusableFilesNameTheCause(t *testing.T) {
	a, b := issue(t, "a", nil), issue(t, "b", nil)
	olderEncrypted := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"}})
	for _, x := range []struct {
		cert, key, want string
		blamesKey       bool
	}{
		{a.cert, encode("ENCRYPTED PRIVATE KEY", []byte{1}), "password", true},
		{a.cert, string(olderEncrypted), "password", true},
		{a.cert, encode("OPENSSH PRIVATE KEY", []byte{1}), "a key that TLS cannot use", true},
		{a.cert, a.cert, "no private key in it, but a block CERTIFICATE", true},
		{a.cert, b.key, "no certificate for the key in", false},
		{a.key, a.cert, "no certificate in it, but a block PRIVATE KEY", false},
		{"", a.key, "no certificate in it", false},
		{string(a.Raw), a.key, "DER", false},
		{a.cert + b.cert[:100], a.key, "a damaged block", false},
		{a.cert + b.cert[1:], a.key, "a damaged block", false},
		{a.cert + b.cert[:50] + "!" + b.cert[50:], a.key, "a damaged block", false},
		{strings.TrimSpace(a.cert) + b.cert, a.key, "a damaged block", false},
		{a.cert + strings.ReplaceAll(b.cert, "\n", " "), a.key, "a damaged block", false},
		{a.cert + "  " + strings.ReplaceAll(b.cert, "\n", "\n  "), a.key, "a damaged block", false},
		{a.cert + asUTF16(b.cert), a.key, "joined UTF-16", false},
		{a.cert + encode("CERTIFICATE", b.Raw[:40]), a.key, "an invalid certificate in block 2", false},
		{a.cert + encode("TRUSTED CERTIFICATE", b.Raw), a.key, "openssl x509", false},
		{encode("PKCS7", b.Raw), a.key, "openssl pkcs7", false},
		{strings.Repeat("x", maxFileBytes+1), a.key, "more than 4 MiB", false},
	} {
		cert, key := write(t, x.cert), write(t, x.key)
		blamed := cert
		if x.blamesKey {
			blamed = key
		}
		if _, err := KeyPair(cert, key); err == nil || !strings.HasPrefix(err.Error(), blamed+" has ") || !strings.Contains(err.Error(), x.want) {
			t.Errorf("got %v, want %q for %s", err, x.want, blamed)
		}
	}
}

func TestBundleMayHaveACAWithANegativeSerialNumber(t *testing.T) {
	a, old := issue(t, "a", nil), issue(t, "old", nil)
	old.Raw[bytes.Index(old.Raw, old.SerialNumber.Bytes())] |= 0x80
	if got, err := Certificates(write(t, encode("CERTIFICATE", old.Raw)+a.cert)); err != nil || len(got) != 1 {
		t.Errorf("%d certificates, %v", len(got), err)
	}
}

// Whatever text surrounds a certificate, decode must either return the certificate or fail.
func FuzzDecode(f *testing.F) {
	a := issue(f, "a", nil)
	for _, seed := range []string{"", "\ufeff", "-----BEGIN X-----", "-----END CERTIFICATE-----", "#", a.key} {
		f.Add(seed, seed)
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		blocks, err := decode([]byte("\n" + before + "\n" + a.cert + after))
		if err == nil && !slices.ContainsFunc(blocks, func(b *pem.Block) bool { return bytes.Equal(b.Bytes, a.Raw) }) {
			t.Error("the certificate is skipped")
		}
	})
}
