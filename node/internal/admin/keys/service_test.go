package keys

import (
	"bytes"
	"context"
	"encoding/hex"
	"testing"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/access/quota"
	"github.com/waystation/waystation/node/internal/api/apitest"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// oneRecord is a cluster that keeps only the latest record.
type oneRecord struct {
	Cluster
	view meta.View
}

func (c *oneRecord) View() *meta.View              { return &c.view }
func (c *oneRecord) Confirm(context.Context) error { return nil }

func (c *oneRecord) PutAccess(_ context.Context, p meta.PutAccess) (uint64, error) {
	c.view.Access.List = []*meta.AccessRecord{{Name: p.Name, Data: p.Data}}
	return 0, nil
}

func (c *oneRecord) AskNodes(context.Context, *peerv1.AwaitAccessRequest) map[string]*peerv1.AwaitAccessResponse {
	return nil
}

func asAdmin(t *testing.T) context.Context {
	gate := apitest.NewGate(t, quota.Limits{})
	key, _ := gate.NewKey("admin", "admin", quota.Limits{})
	caller := gate.NewCaller(access.NewRules()["CreateKey"], nil, nil)
	testkit.NoError(t, caller.Identify(t.Context(), []string{"Bearer " + key}))
	return testkit.Must(caller.Enter(t.Context(), namespace.FromContext(t.Context())))
}

func keyRequest(sqs bool) *waystationv1.CreateKeyRequest {
	return &waystationv1.CreateKeyRequest{Name: "k", Grant: &waystationv1.Grant{Allow: []string{"publish"}, Sqs: sqs}}
}

func TestRecordHasNeitherTheAccessKeyIDNorTheKey(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		ctx, cluster := asAdmin(t), &oneRecord{}
		first := testkit.Must(NewService(cluster, nil).CreateKey(ctx, keyRequest(true)))
		second := testkit.Must(NewService(cluster, nil).RotateKey(ctx, &waystationv1.RotateKeyRequest{Name: "k"}))
		testkit.Equal(t, "the rotation keeps the id", first.GetAccessKeyId() == second.GetAccessKeyId(), false)
		record := cluster.view.Access.List[0]
		for _, text := range []string{first.GetAccessKeyId(), first.GetSecret(), second.GetAccessKeyId(), second.GetSecret()} {
			part := []byte(text[len(apikey.Prefix):][:12])
			raw, err := hex.DecodeString(string(part))
			if bytes.Contains(record.Data, part) || err == nil && bytes.Contains(record.Data, raw) {
				t.Errorf("the record has a part of %s", text)
			}
		}
		stored := testkit.Must(access.DecodeKey(record, "")).Stored
		testkit.Prints(t, "both keys are stored", "true true", len(stored.GetSigner().GetSealedKey()) > apikey.Len, len(stored.GetPreviousSigner().GetSealedKey()) > apikey.Len)
	})
}
