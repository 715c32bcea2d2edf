//go:build unix

package sqs_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

// recipeNames names the manual's blocks for nginx, in the order of their pages.
var recipeNames = []string{"webhooks", "upstreams", "api", "grpc", "console", "mcp", "sqs"}

// recipes returns the manual's blocks for nginx by their names.
func recipes(t *testing.T) map[string]string {
	var blocks []string
	for _, page := range testkit.Must(filepath.Glob("../../../docs/*/*.md")) {
		for _, match := range regexp.MustCompile("(?s)```nginx\n(.*?)```").FindAllStringSubmatch(string(testkit.Must(os.ReadFile(page))), -1) {
			blocks = append(blocks, match[1])
		}
	}
	testkit.Equal(t, "the manual's blocks for nginx", len(blocks), len(recipeNames))
	named := map[string]string{}
	for i, name := range recipeNames {
		named[name] = blocks[i]
	}
	return named
}

// startNginx runs one recipe in front of a cluster, and returns its address. It changes only the addresses and the certificates, and
// adds the line that the manual gives for nodes on loopback. Each recipe has its own process, so that each must notice a fault itself.
func startNginx(t *testing.T, c *production.Cluster, recipe string) string {
	port := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	dir, certs, blocks := t.TempDir(), filepath.Dir(c.Team.CA), recipes(t)
	changes := []string{
		"ops.pem", certs + "/node.pem", "ops-key.pem", certs + "/node-key.pem", "queues.pem", certs + "/node.pem", "queues-key.pem", certs + "/node-key.pem",
		"proxy_pass http", "proxy_set_header Host 127.0.0.1; proxy_pass http", "listen 443", "listen " + port.Addr().String(),
	}
	for i, grpc := range strings.Split(c.Team.GRPC, ",") {
		changes = append(changes, fmt.Sprintf("10.0.0.%d:7400", i+1), grpc, fmt.Sprintf("10.0.0.%d:7401", i+1), c.Team.HTTP[i])
	}
	site := blocks[recipe]
	if strings.HasPrefix(site, "location") {
		site = "server { listen 443 ssl http2; ssl_certificate ops.pem; ssl_certificate_key ops-key.pem;\n" + site + "}\n"
	}
	site = strings.NewReplacer(changes...).Replace(blocks["upstreams"] + site)
	if strings.Contains(site, "10.0.0.") || strings.Contains(site, "127.0.0.1:740") {
		t.Fatalf("an address of the manual was not replaced:\n%s", site)
	}
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		site += fmt.Sprintf("%s_temp_path %[1]s;\n", kind)
	}
	config := "daemon off; master_process off; pid pid; events {} http { access_log off;\n" + site + "}"
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))
	port.Close()
	var log testkit.Buffer
	nginx := exec.CommandContext(t.Context(), "nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	nginx.Stderr = &log
	testkit.NoError(t, nginx.Start())
	t.Cleanup(func() {
		nginx.Wait()
		if text := log.String(); t.Failed() {
			t.Logf("nginx for %s wrote:\n%s", recipe, text[max(len(text)-2000, 0):])
		}
	})
	testkit.Until(t, patience, pace, "nginx to listen", func() bool { return testkit.ErrorOf(os.Stat(filepath.Join(dir, "pid"))) == nil })
	return port.Addr().String()
}
