package cli

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/smithy-go/aws-http-auth/credentials"
	"github.com/aws/smithy-go/aws-http-auth/sigv4"

	"github.com/waystation/waystation/internal/certs"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
)

// printedPair returns the pair that a command has printed as two variables.
func printedPair(t *testing.T, r commandResult) credentials.Credentials {
	t.Helper()
	m := regexp.MustCompile(`^AWS_ACCESS_KEY_ID=(WSAK\w{26})\nAWS_SECRET_ACCESS_KEY=(wsk_\w+)\n$`).FindStringSubmatch(r.out)
	if m == nil {
		t.Fatalf("standard output must have the pair alone: %+v", r)
	}
	return credentials.Credentials{AccessKeyID: m[1], SecretAccessKey: m[2]}
}

// wantListQueues signs a request for the list of queues, and looks for a text in the answer.
func wantListQueues(t *testing.T, endpoint string, secure *tls.Config, pair credentials.Credentials, want string) {
	t.Helper()
	r, hash := testkit.Must(http.NewRequest(http.MethodGet, endpoint+"/?Action=ListQueues", http.NoBody)), sha256.Sum256(nil)
	testkit.NoError(t, sigv4.New().SignRequest(&sigv4.SignRequestInput{Request: r, PayloadHash: hash[:], Credentials: pair, Service: "sqs", Region: "r"}))
	if _, body := tlsGet(t, r.URL.String(), secure, r.Header); !strings.Contains(body, want) {
		t.Errorf("got %s\nwant %s", body, want)
	}
}

func TestKeyForSQS(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	root := startTeamNode(t, f, "")
	admin, endpoint, secure := root.withNewKey("admin", "--allow", "admin"), "https://"+root.HTTP, mustLoadTLS(t, f.pem(certs.NodeCA), "", "")
	admin.run("", "key", "create", "x", "--sqs", "--webhook", "github", "--repos", "a").says(t, exitUsage, "create two keys")
	first := printedPair(t, admin.run("", "key", "create", "app", "--sqs", "--allow", "admin"))
	admin.run("", "key", "list").says(t, exitOK, "admin (for SQS)")
	root.with(option.KeyVariable, first.SecretAccessKey).run("", "group", "list").says(t, exitOK)
	wantListQueues(t, endpoint, secure, first, "<ListQueuesResult/>")
	wantListQueues(t, "http://"+root.HTTP, nil, first, "<Code>InvalidSecurity<")
	wantListQueues(t, endpoint, secure, credentials.Credentials{AccessKeyID: first.AccessKeyID}, "<Code>SignatureDoesNotMatch<")

	second := printedPair(t, admin.run("", "key", "rotate", "app"))
	wantListQueues(t, endpoint, secure, first, "<ListQueuesResult/>")
	wantListQueues(t, endpoint, secure, second, "<ListQueuesResult/>")
	var third struct {
		ID     string `json:"access_key_id"`
		Secret string
	}
	testkit.NoError(t, json.Unmarshal([]byte(admin.run("", "key", "rotate", "app", "--overlap", "0s", "--output", "json").out), &third))
	wantListQueues(t, endpoint, secure, first, "does not know this access key id")
	wantListQueues(t, endpoint, secure, second, "was rotated")
	wantListQueues(t, endpoint, secure, credentials.Credentials{AccessKeyID: third.ID, SecretAccessKey: third.Secret}, "<ListQueuesResult/>")

	until(t, "the wrong signature in the audit", func() bool {
		out := root.run("", "audit", "--all").out
		if strings.Contains(out, "WSAK") || apikey.Contains(out) {
			t.Fatalf("the audit has a part of a pair: %s", out)
		}
		return regexp.MustCompile(`SQS.*signature`).MatchString(out)
	})
}

// A proxy may take plain HTTP from clients, and use TLS towards the node.
func TestQueueURLHasTheSchemeOfTheProxy(t *testing.T) {
	t.Parallel()
	f := newCertFolder(t)
	root := startTeamNode(t, f, "")
	key := printedPair(t, root.run("", "key", "create", "app", "--sqs", "--allow", "admin")).SecretAccessKey
	for forwarded, want := range map[string]string{"": "https", "http": "http"} {
		headers := http.Header{"Authorization": {"Bearer " + key}, "X-Forwarded-Proto": {forwarded}}
		_, body := tlsGet(t, "https://"+root.HTTP+"/?Action=CreateQueue&QueueName=q", mustLoadTLS(t, f.pem(certs.NodeCA), "", ""), headers)
		if !strings.Contains(body, "<QueueUrl>"+want+"://") {
			t.Errorf("X-Forwarded-Proto %q: %s", forwarded, body)
		}
	}
}

func TestOpenClusterVerifiesOnlyItsOwnAccessKeyIDs(t *testing.T) {
	t.Parallel()
	key := cli(t, "", "key", "generate").out
	n := startTLSNode(t, "", func(s *config.Security) { s.AdminKeyFile = file(t, "admin.key", key) }).with(option.KeyVariable, key)
	pair := printedPair(t, n.run("", "key", "create", "app", "--sqs", "--allow", "admin"))
	wantListQueues(t, "http://"+n.HTTP, nil, credentials.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}, "<ListQueuesResult/>")
	wantListQueues(t, "http://"+n.HTTP, nil, pair, "<ListQueuesResult/>")
	wantListQueues(t, "http://"+n.HTTP, nil, credentials.Credentials{AccessKeyID: pair.AccessKeyID}, "<Code>SignatureDoesNotMatch<")
}
