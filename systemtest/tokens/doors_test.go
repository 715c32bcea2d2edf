//go:build unix

package tokens

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/systemtest/production"
)

// doors returns a function for each way into a node. It presents a token, and returns an answer that begins with an HTTP status.
func (x *team) doors() map[string]func(token string) string {
	conn := testkit.Must(grpc.NewClient(strings.Split(x.admin.GRPC, ",")[0], grpc.WithTransportCredentials(credentials.NewTLS(testkit.Must(client.LoadTLS(x.admin.CA, "", ""))))))
	x.t.Cleanup(func() { conn.Close() })
	b := x.newBrowser()
	b.begin(b.origin + "/")
	cookie := strings.TrimSuffix(b.cookies()[0].Name, "attempt") + "0="
	return map[string]func(string) string{
		"gRPC": func(token string) string {
			ctx := metadata.AppendToOutgoingContext(x.t.Context(), "authorization", "Bearer "+token)
			_, err := waystationv1.NewWaystationClient(conn).Publish(ctx, &waystationv1.PublishRequest{Packet: &waystationv1.CodePacket{RepoId: "r"}})
			return fmt.Sprint(map[string]int{"OK": 200, "Unauthenticated": 401}[status.Code(err).String()], " ", err)
		},
		"HTTP": func(token string) string { return x.publish(token, "r") },
		"MCP": func(token string) string {
			answer, _ := x.call(1, "POST", "/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/list"}`,
				"Authorization", "Bearer "+token, "Content-Type", "application/json", "Accept", "application/json, text/event-stream")
			return answer
		},
		"console": func(token string) string {
			answer, _ := x.call(2, "GET", "/v1/session", "", "Waystation-Console", "1", "Cookie", cookie+token)
			return answer
		},
	}
}

func TestBadTokensAreRefusedAtEachDoorWithTheirCause(t *testing.T) {
	t.Parallel()
	x, stranger := newTeam(t), production.NewIssuer()
	defer stranger.Close()
	x.rule("ops", "--claim groups=ops --allow admin")
	ops := func(name string, value any) claims { return claims{"groups": []string{"all", "ops"}, name: value} }
	good, other := strings.Split(x.token(ops("sub", "ada")), "."), strings.Split(x.token(claims{"groups": "guests"}), ".")
	payload := testkit.Must(base64.RawURLEncoding.DecodeString(good[1]))
	withPublicKey := testkit.Must(testkit.Must(jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: x.issuer.KeySet()}, nil)).Sign(payload))
	bad := map[string][2]string{
		"another issuer":      {stranger.Token(time.Hour, ops("sub", "ada")), "claim iss"},
		"another's key":       {stranger.Token(time.Hour, ops("iss", x.issuer.URL)), "signature"},
		"another audience":    {x.token(ops("aud", "wiki")), "claim aud"},
		"no audience":         {x.token(ops("aud", nil)), "claim aud"},
		"another group":       {strings.Join(other, "."), "claim groups"},
		"no algorithm":        {base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + good[1] + ".", "(alg)"},
		"a shared secret":     {testkit.Must(withPublicKey.CompactSerialize()), "(alg)"},
		"changed claims":      {other[0] + "." + good[1] + "." + other[2], "signature is wrong"},
		"expired":             {x.issuer.Token(-time.Second, ops("sub", "ada")), "claim exp"},
		"without an expiry":   {x.token(ops("exp", nil)), "claim exp"},
		"without a subject":   {x.token(ops("sub", nil)), "claim sub"},
		"valid only later":    {x.token(ops("nbf", time.Now().Add(time.Hour).Unix())), "claim nbf"},
		"a part is cut":       {good[0] + "." + good[1][:20] + "." + good[2], "damaged"},
		"a code of an issuer": {"3RDCXL2Y7EXAMPLECODE", ""},
	}
	for door, enter := range x.doors() {
		has(t, door+": "+enter(strings.Join(good, ".")), door+": 200")
		for name, c := range bad {
			answer := fmt.Sprintf("%s, %s: %s", door, name, enter(c[0]))
			has(t, answer, name+": 401", c[1])
			lacks(t, answer, good[1][:20], good[2][:20])
		}
	}
}

func TestAuditNamesThePerson(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("ops", "--claim groups=ops --allow admin")
	has(t, x.run("group create made", "WAYSTATION_KEY="+x.token(claims{"groups": "ops", "email": "ada@example.com"})), "exit 0")
	has(t, x.run("group create also", "WAYSTATION_KEY="+x.token(claims{"groups": "ops", "email": "boss@example.com", "email_verified": false, "sub": "u17"})), "exit 0")
	audit := x.root("audit --namespace %s", x.name)
	has(t, audit, x.name+":ada@example.com", x.name+":u17")
	lacks(t, audit, "boss", "eyJ")
}

// BenchmarkRequestWithAToken compares the nodes' CPU time for a publish over HTTP with a key and with a token of 1.5 KB, in turns.
// An iteration is 500 requests with each. Use -benchtime 60x.
func BenchmarkRequestWithAToken(b *testing.B) {
	x := newTeam(b)
	x.rule("ci", "--claim repository_owner=acme --allow publish --repos {repository}")
	key := testkit.Must(x.admin.NewKey(b.Context(), "--allow", "publish", "--repos", "acme/api")).Key
	token := x.token(claims{"repository_owner": "acme", "repository": "acme/api", "more": strings.Repeat("x", 600)})
	cpu, order := map[string]time.Duration{}, []string{key, token}
	for b.Loop() {
		for _, text := range order {
			before := cluster.Usage().CPU
			for i := range 500 {
				var answer string
				testkit.Until(b, time.Minute, 20*time.Millisecond, "a leader", func() bool { // leaders move after the cluster's restart
					answer, _ = x.call(i%production.Nodes, "POST", "/v1/repos/acme/api/packets", "x", "Authorization", "Bearer "+text)
					return !strings.Contains(answer, "has no leader")
				})
				if answer[:3] != "200" {
					b.Fatal(answer)
				}
			}
			cpu[text] += cluster.Usage().CPU - before
		}
		order[0], order[1] = order[1], order[0]
	}
	b.ReportMetric(float64(cpu[key].Microseconds())/float64(500*b.N), "key-µs")
	b.ReportMetric(float64(cpu[token])/float64(cpu[key]), "token/key")
}
