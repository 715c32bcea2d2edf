//go:build unix

package cisteps

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/systemtest/production"
)

func TestJobNeedsNoSecret(t *testing.T) {
	t.Parallel()
	forEachSystem(t, func(t *testing.T, name string, r runner) {
		issuer := production.NewIssuer()
		defer issuer.Close()
		for _, line := range []string{
			"issuer put " + name + " --url " + issuer.URL,
			"rule put jobs --audience https://queue.example.com --claim owner=acme --allow publish,read --repos {repository} --issuer " + name + " --namespace " + r.relay.admin.Namespace,
		} {
			testkit.Must(cluster.Root.Run(t.Context(), strings.Fields(line)...))
		}
		token := func(audience string) string {
			return issuer.Token(5*time.Minute, production.Claims{"aud": audience, "owner": "acme", "repository": "acme/api"})
		}
		github := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
			if q.Header.Get("Authorization") != "Bearer of-the-runner" || q.FormValue("api-version") != "2.0" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			json.NewEncoder(w).Encode(map[string]any{"count": 1, "value": token(q.FormValue("audience"))})
		}))
		defer github.Close()
		job := func(inputs map[string]string) job {
			j := r.nextPush(inputs)
			j.variables = map[string]string{"WAYSTATION_KEY": token("https://queue.example.com")} // as from GitLab's id_tokens
			if name == "github" {
				j.inputs["audience"] = "https://queue.example.com"
				j.variables = map[string]string{"WAYSTATION_KEY": "", "ACTIONS_ID_TOKEN_REQUEST_URL": github.URL + "?api-version=2.0", "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "of-the-runner"}
			}
			return j
		}
		r.relay.newWorker("review")
		r.start(t, job(map[string]string{})).ends(0, "passed", "looks good")
		r.start(t, job(map[string]string{"repo": "acme/web"})).ends(2, "error", "only acme/api")
		if j := job(map[string]string{}); name == "github" {
			delete(j.variables, "ACTIONS_ID_TOKEN_REQUEST_URL")
			r.start(t, j).ends(2, "error", "id-token: write")
		}
	})
}
