//go:build unix

package tokens

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"math/big"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

func TestSecondKubernetesClusterIsAskedForItsOwnURL(t *testing.T) {
	t.Parallel()
	x, staging := newTeam(t), production.NewIssuer()
	defer staging.Close()
	url := "https://kubernetes." + x.name + ".invalid"
	put := func(name, url string, keys []byte) string {
		return x.run("issuer put "+x.name+name+" --url "+url+" --keys-file "+x.write("keys.json", string(keys)), "WAYSTATION_KEY="+cluster.Root.Key)
	}
	has(t, put("-live", url, x.issuer.KeySet()), "exit 0")
	x.root("rule put live --namespace %s --issuer %[1]s-live --audience waystation --claim sub=someone --allow publish", x.name)

	refusal := put("-staging", url, staging.KeySet())
	has(t, refusal, x.name+"-live", "its own URL", "--service-account-issuer", "exit 2")
	lacks(t, refusal, "use that one")
	has(t, x.publish(staging.Token(time.Hour, claims{"iss": url}), "r"), "401", "its own URL")

	has(t, put("-staging", url+"/staging", staging.KeySet()), "exit 0")
	has(t, x.publish(x.token(claims{"iss": url}), "r"), "200")
	has(t, x.publish(staging.Token(time.Hour, claims{"iss": url + "/staging"}), "r"), "401", "no rule")

	x.issuer.Rotate(1)
	lacks(t, put("-live", url, x.issuer.KeySet()), "warning")
	has(t, put("-live", url, staging.KeySet()), "warning", "earlier keys", "its own URL", "exit 0")
}

// Above 200 groups, Entra ID replaces the claim with a link to its API, or with hasgroups.
func TestRefusalSaysThatTheIssuerHasLeftOutTheGroups(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	x.rule("a", "--claim roles=reader --allow read")
	x.rule("b", "--claim groups=ops --allow publish")
	x.rule("c", "--claim department=it --claim roles=reader --allow read")
	for _, overage := range []claims{
		{"_claim_names": claims{"groups": "src1"}, "_claim_sources": claims{"src1": claims{"endpoint": x.issuer.URL + "/getMemberObjects"}}},
		{"hasgroups": true, "department": "it"},
	} {
		has(t, x.publish(x.token(overage), "r"), "401", "claim groups", "200 groups", "assigned to the application", "app roles")
	}
	lacks(t, x.publish(x.token(nil), "r"), "200 groups")
	lacks(t, x.publish(x.token(claims{"hasgroups": true, "groups": "guests"}), "r"), "200 groups")
}

func TestSigningKeyCountsWhateverItsCertificateIs(t *testing.T) {
	t.Parallel()
	x := newTeam(t)
	var set jose.JSONWebKeySet
	testkit.NoError(t, json.Unmarshal(x.issuer.KeySet(), &set))
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7abcdef0)}
	certificate := testkit.Must(x509.CreateCertificate(rand.Reader, template, template, set.Keys[0].Key, testkit.Must(rsa.GenerateKey(rand.Reader, 2048))))
	negative := bytes.Replace(certificate, []byte{2, 4, 0x7a, 0xbc, 0xde, 0xf0}, []byte{2, 4, 0xfa, 0xbc, 0xde, 0xf0}, 1)
	has(t, testkit.ErrorOf(x509.ParseCertificate(negative)), "negative serial number")

	url := "https://" + x.name + ".invalid"
	for field, value := range (claims{"x5c": [][]byte{negative}, "x5t": "c2hvcnQ=", "x5t#S256": "not base64", "x5u": "://"}) {
		var published struct {
			Keys []claims `json:"keys"`
		}
		testkit.NoError(t, json.Unmarshal(x.issuer.KeySet(), &published))
		published.Keys[0][field] = value
		x.root("issuer put %s-old --url %s --keys-file %s", x.name, url, x.write("keys.json", string(testkit.Must(json.Marshal(published)))))
		x.root("rule put all --namespace %s --issuer %[1]s-old --audience waystation --claim sub=* --allow publish", x.name)
		has(t, x.publish(x.token(claims{"iss": url}), "r"), "200")
	}
}
