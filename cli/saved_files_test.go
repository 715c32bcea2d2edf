package cli

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/waystation/waystation/internal/testkit"
)

// fromPowerShell returns a text as the > operator of PowerShell 5 writes it.
func fromPowerShell(text string) string {
	return testkit.Must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n")))
}

func TestImportReadsUTF16(t *testing.T) {
	t.Parallel()
	root, text := startTeamNode(t, newCertFolder(t), ""), fromPowerShell(`{"repo_id":"r","text":"grüße 🎉"}`+"\n")
	root.run("", "group", "create", "keeps").says(t, exitOK)
	root.run(text, "dead", "import", "--same-ids", "-").says(t, exitOK, "r 1")
	root.run("", "dead", "import", "--same-ids", file(t, "dead.jsonl", text)).says(t, exitOK, "r 2")
	root.run("", "tail", "r").says(t, exitOK, "grüße 🎉")
}

// If apply finds nothing to change, it has read the same values as the flags did.
func TestFlagsAndApplyReadTheSameForms(t *testing.T) {
	t.Parallel()
	const hook = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	const jwks = `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"k","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`
	issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/keys" {
			fmt.Fprint(w, jwks)
			return
		}
		fmt.Fprintf(w, `{"issuer":"https://%s","jwks_uri":"https://%[1]s/keys","authorization_endpoint":"https://%[1]s/a","token_endpoint":"https://%[1]s/t"}`, r.Host)
	}))
	defer issuer.Close()
	root, ca := startTeamNode(t, newCertFolder(t), ""), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}))
	folder := func(files map[string]string) (path func(string) string) {
		dir := t.TempDir()
		files["all.yaml"] = `
cluster:
  issuers:
    i: {url: "` + issuer.URL + `", client_id: c, client_secret_file: client, ca_file: ca}
    k: {url: "` + issuer.URL + `/k", keys_file: jwks}
namespaces:
  default:
    keys:
      hook: {webhook: standard, repos: r, secret_file: hook}`
		for name, text := range files {
			testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		return func(name string) string { return filepath.Join(dir, name) }
	}
	plain := folder(map[string]string{"ca": ca, "jwks": jwks, "client": "a secret", "hook": hook})
	saved := folder(map[string]string{
		"ca": fromPowerShell("# ours\n" + ca), "jwks": fromPowerShell(jwks + "\n"),
		"client": fromPowerShell("# from the portal\na secret\n\n"), "hook": fmt.Sprintf("\ufeff# from the portal\r\nSECRET=%q\r\n", hook),
	})
	root.run("", "issuer", "put", "i", "--url", issuer.URL, "--client-id", "c",
		"--client-secret-file", saved("client"), "--ca-file", saved("ca")).says(t, exitOK)
	root.run("", "issuer", "put", "k", "--url", issuer.URL+"/k", "--keys-file", saved("jwks")).says(t, exitOK)
	root.run("", "key", "create", "hook", "--webhook", "standard", "--repos", "r", "--secret-file", saved("hook")).says(t, exitOK)
	root.run("", "apply", "-f", plain("all.yaml")).says(t, exitOK, "nothing to change")
	root.run("", "apply", "-f", saved("all.yaml")).says(t, exitOK, "nothing to change")

	damaged := file(t, "ca", ca+ca[:200])
	root.run("", "issuer", "put", "i", "--url", issuer.URL, "--ca-file", damaged).says(t, exitUsage, "--ca-file", "damaged")
}
