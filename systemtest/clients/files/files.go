// Package files has the forms of key files and PEM files that all clients must accept or refuse.
package files

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/waystation/waystation/internal/certs"
	"github.com/waystation/waystation/internal/pemfile"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
)

// Driver performs one command of [Run] with the client under test, and returns the answer.
//
//   - `open ADDRESS FOLDER` replaces the client by one that uses the folder's files key, ca.pem, cert.pem and cert-key.pem.
//     The answer is `opened` or `refused`.
//   - `call` lists the groups, and ignores the outcome. The answer is `warned` if the client has logged, since the last such answer,
//     that its previous key stays in use, and otherwise `called`.
type Driver func(command string) string

// Program starts a driver that reads a command from each line of standard input, and answers on standard output.
func Program(t *testing.T, command ...string) Driver {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WAYSTATION_") })
	cmd.Stderr = os.Stderr
	in, answers := testkit.Must(cmd.StdinPipe()), bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
	testkit.NoError(t, cmd.Start())
	t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	return func(command string) string {
		fmt.Fprintln(in, command)
		answers.Scan()
		return answers.Text()
	}
}

// form is a change that can happen to a file when it is saved or pasted.
type form = func(string) string

func inUTF16(order binary.AppendByteOrder) form {
	return func(text string) string {
		var out []byte
		for _, unit := range utf16.Encode([]rune("\ufeff# für CI\r\n" + strings.ReplaceAll(text, "\n", "\r\n"))) {
			out = order.AppendUint16(out, unit)
		}
		return string(out)
	}
}

// usualForms returns the forms that every client accepts for every file.
func usualForms() map[string]form {
	return map[string]form{
		"plain":              func(s string) string { return s },
		"CRLF":               strings.NewReplacer("\n", "\r\n").Replace,
		"byte order mark":    func(s string) string { return "\ufeff" + s },
		"comments":           func(s string) string { return "# for CI\n" + s + "  # until May\n" },
		"comment in Latin-1": func(s string) string { return "# f\xfcr CI\x85 only\n" + s },
		"commented-out copy": func(s string) string { return "# " + strings.ReplaceAll(s, "\n", "\n# ") + "\n" + s },
	}
}

// rareForms returns the forms that a client may refuse, because its language's library does not read them.
func rareForms() map[string]form {
	return map[string]form{
		"CR":          func(s string) string { return strings.ReplaceAll("# for CI\n"+s, "\n", "\r") },
		"UTF-16LE":    inUTF16(binary.LittleEndian),
		"UTF-16BE":    inUTF16(binary.BigEndian),
		"blank lines": func(s string) string { return "\n \t\n" + strings.ReplaceAll(s, "\n", "\n\n") },
		"indented":    func(s string) string { return "\t" + strings.ReplaceAll(s, "\n", " \n \u00a0") },
		"on one line": strings.NewReplacer("\n", " ").Replace,
	}
}

// trial is a server that requires a client certificate, and the files with which a client reaches it.
type trial struct {
	driver  Driver
	address string
	made    string       // the folder with the certificates
	sent    atomic.Value // the key of the last call
	key     string
}

// Run checks that a client reads the usual forms of key files and PEM files, and misreads no other form.
func Run(t *testing.T, driver Driver) {
	x := newTrial(t, driver)
	ca, otherCA, cert, key := x.read("node-ca.pem"), x.read("client-ca.pem"), x.read("me.pem"), x.read("me-key.pem")
	for name, save := range usualForms() {
		x.accepts(t, "key/"+name, map[string]string{"key": save(x.key + "\n")})
		x.accepts(t, "PEM/"+name, map[string]string{"ca.pem": save(otherCA) + save(ca), "cert.pem": save(cert), "cert-key.pem": save(key)})
	}
	for name, save := range rareForms() {
		x.acceptsOrRefuses(t, "key/"+name, map[string]string{"key": save(x.key + "\n")})
		x.acceptsOrRefuses(t, "CA/"+name, map[string]string{"ca.pem": save(ca)})
		x.acceptsOrRefuses(t, "pair/"+name, map[string]string{"cert.pem": save(cert), "cert-key.pem": save(key)})
	}
	x.acceptsOrRefuses(t, "PEM/issuer first", map[string]string{"cert.pem": otherCA + cert})
	x.accepts(t, "PEM/no last line break", map[string]string{"ca.pem": strings.TrimSpace(ca), "cert-key.pem": strings.TrimSpace(key)})
	x.accepts(t, "PEM/with a description", map[string]string{"cert.pem": "Bag Attributes\nsubject=CN = Größe\n" + cert})
	x.accepts(t, "PEM/all in one file", map[string]string{"cert.pem": key + cert, "cert-key.pem": cert + key})

	for name, files := range map[string]map[string]string{
		"key/empty":              {"key": ""},
		"key/only a comment":     {"key": "#" + x.key + "\n"},
		"key/two keys":           {"key": x.key + "\n" + apikey.New() + "\n"},
		"key/text after the key": {"key": x.key + " # for CI\n"},
		"PEM/no certificate":     {"ca.pem": key},
		"PEM/no END":             {"ca.pem": ca[:200] + "\n"},
		"PEM/no BEGIN":           {"ca.pem": ca[28:]},
		"PEM/not base64":         {"ca.pem": ca[:100] + "!" + ca[100:]},
		"PEM/a line is missing":  {"ca.pem": ca[:28] + ca[93:]},
		"PEM/another key":        {"cert-key.pem": x.read("node-key.pem")},
		"PEM/key with password":  {"cert-key.pem": strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,"+strings.Repeat("0", 32)+"\n\n", 1)},
	} {
		t.Run(name, func(t *testing.T) { x.open(t, files, "refused") })
	}
	t.Run("key/replaced", x.replaceKey)
}

func newTrial(t *testing.T, driver Driver) *trial {
	x := &trial{driver: driver, made: t.TempDir(), key: apikey.New()}
	folder := certs.Folder{Path: x.made}
	testkit.Must(folder.CreateAuthorities(2 * time.Hour))
	testkit.Must(folder.CreateNode("node", nil, time.Hour))
	testkit.Must(folder.CreateClient("me", time.Hour))
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(strings.ToLower(r.URL.Path), "groups") {
			x.sent.Store(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusForbidden)
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.EnableHTTP2, server.TLS = true, &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"}, ClientAuth: tls.RequireAndVerifyClientCert,
		Certificates: []tls.Certificate{*testkit.Must(pemfile.KeyPair(filepath.Join(x.made, "node.pem"), filepath.Join(x.made, "node-key.pem")))},
		ClientCAs:    pemfile.Pool(testkit.Must(pemfile.Certificates(filepath.Join(x.made, "client-ca.pem")))),
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	x.address = server.Listener.Addr().String()
	return x
}

func (x *trial) read(name string) string {
	return string(testkit.Must(os.ReadFile(filepath.Join(x.made, name))))
}

// write writes plain files, apart from the changed ones. It returns their folder.
func (x *trial) write(t *testing.T, changed map[string]string) (dir string) {
	dir = t.TempDir()
	for name, text := range map[string]string{"key": x.key, "ca.pem": x.read("node-ca.pem"), "cert.pem": x.read("me.pem"), "cert-key.pem": x.read("me-key.pem")} {
		if other, ok := changed[name]; ok {
			text = other
		}
		testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// open lets the driver open a client with the files of write. It returns their folder.
func (x *trial) open(t *testing.T, changed map[string]string, want string) (dir string) {
	dir = x.write(t, changed)
	if got := x.driver("open " + x.address + " " + dir); got != want {
		t.Fatalf("the driver says %q, want %q", got, want)
	}
	return dir
}

// call returns the driver's answer, and the key that the server has received.
func (x *trial) call() string {
	x.sent.Store("nothing")
	return fmt.Sprint(x.driver("call"), " ", x.sent.Load())
}

func (x *trial) accepts(t *testing.T, name string, files map[string]string) {
	t.Run(name, func(t *testing.T) {
		x.open(t, files, "opened")
		testkit.Equal(t, "the call", x.call(), "called "+x.key)
	})
}

func (x *trial) acceptsOrRefuses(t *testing.T, name string, files map[string]string) {
	t.Run(name, func(t *testing.T) {
		if x.driver("open "+x.address+" "+x.write(t, files)) != "refused" {
			testkit.Equal(t, "the call", x.call(), "called "+x.key)
		}
	})
}

// replaceKey checks that a running client takes a new key, and warns when it must keep the old one.
func (x *trial) replaceKey(t *testing.T) {
	path, next := filepath.Join(x.open(t, nil, "opened"), "key"), apikey.New()
	await := func(want string) {
		testkit.Until(t, time.Minute, 100*time.Millisecond, want, func() bool { return x.call() == want })
	}
	replace := func(text string) {
		testkit.NoError(t, os.WriteFile(path+".new", []byte(text), 0o600))
		testkit.NoError(t, os.Rename(path+".new", path))
	}
	replace("# rotated in May\n" + next + "\n")
	await("called " + next)
	replace(next + "\n" + x.key + "\n")
	await("warned " + next)
	replace(x.key)
	await("called " + x.key)
	testkit.NoError(t, os.Remove(path))
	await("warned " + x.key)
}
