package production

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/internal/freeport"
)

// Service gives clusters to tests that are not written in Go. It listens on loopback:
//
//	POST /NAME/team      creates a namespace, and returns {"team": User, "root": User}
//	POST /NAME/kill      kills all nodes
//	POST /NAME/kill-one  kills the last node
//	POST /NAME/start     starts the killed nodes, and waits until they serve
//	POST /NAME/token     returns {"team": User}, whose key is a token that administers ?namespace= for ?life=, such as 3s
//	POST /address        returns {"address": "HOST:PORT"}, which stays free for a server that the test starts itself
//
// A cluster is started by the first request that uses its NAME. Each cluster has two partitions, and all share one certificate authority.
type Service struct {
	dir    string
	server *httptest.Server
	issuer *Issuer

	mu       sync.Mutex
	clusters map[string]func() (*Cluster, error)
}

// Serve starts a service that keeps its files in dir. The caller must call Stop.
func Serve(ctx context.Context, dir string) (*Service, error) {
	if err := createSecrets(ctx, dir); err != nil {
		return nil, err
	}
	s, mux := &Service{dir: dir, issuer: NewIssuer(), clusters: map[string]func() (*Cluster, error){}}, http.NewServeMux()
	mux.HandleFunc("POST /{cluster}/{action}", func(w http.ResponseWriter, r *http.Request) {
		answer, err := s.do(ctx, r.PathValue("cluster"), r.PathValue("action"), r.URL.Query())
		respond(w, answer, err)
	})
	mux.HandleFunc("POST /address", func(w http.ResponseWriter, _ *http.Request) {
		address, err := freeport.Addr()
		respond(w, map[string]string{"address": address}, err)
	})
	s.server = httptest.NewServer(mux)
	return s, nil
}

func respond(w http.ResponseWriter, answer any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_ = json.NewEncoder(w).Encode(answer) // fails only if the test has ended
}

// Variables returns the environment variables that tests need to reach the service. They include the CA file,
// because Node.js reads additional CAs for fetch only from the environment at startup.
func (s *Service) Variables() map[string]string {
	return map[string]string{"TEST_CLUSTERS": s.server.URL, "NODE_EXTRA_CA_CERTS": filepath.Join(s.dir, caFile)}
}

func (s *Service) do(ctx context.Context, name, action string, query url.Values) (answer map[string]User, err error) {
	c, err := s.starter(ctx, name)()
	if err != nil {
		return nil, err
	}
	answer = map[string]User{"root": c.Root}
	switch action {
	case "team":
		answer["team"], err = c.NewTeam(ctx)
	case "token":
		answer["team"], err = s.token(ctx, c, query.Get("namespace"), query.Get("life"))
	case "kill":
		c.KillAll()
	case "kill-one":
		c.KillLast()
	case "start":
		err = c.RestartKilled(ctx)
	case "fill-disks": // the nodes have then used a sixth of their reserve
		free, _ := c.FreeSpace()
		err = c.restartWithReserve(ctx, fmt.Sprint(free*6/5))
	case "free-disks":
		err = c.restartWithReserve(ctx, diskReserve)
	default:
		err = fmt.Errorf("unknown action %q: use team, token, kill, kill-one, start, fill-disks or free-disks", action)
	}
	return answer, err
}

func (s *Service) token(ctx context.Context, c *Cluster, namespace, life string) (User, error) {
	for _, line := range []string{
		"issuer put tests --url " + s.issuer.URL,
		fmt.Sprintf("rule put tests --namespace %s --issuer tests --audience %s --claim sub=%[1]s --allow admin", namespace, Audience),
	} {
		if _, err := c.Root.Run(ctx, strings.Fields(line)...); err != nil {
			return User{}, err
		}
	}
	d, err := time.ParseDuration(life)
	return User{Key: s.issuer.Token(d, Claims{"sub": namespace})}, err
}

func (s *Service) starter(ctx context.Context, name string) func() (*Cluster, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clusters[name] == nil {
		// Lower the limit on packet ids, so that tests can send a packet that the client accepts and the node refuses.
		flags := []string{"--partitions", "2", "--max-packet-id-bytes", "100"}
		s.clusters[name] = sync.OnceValues(func() (*Cluster, error) { return startWithSecrets(ctx, s.dir, flags) })
	}
	return s.clusters[name]
}

// Stop ends the service and its clusters.
func (s *Service) Stop() {
	s.server.Close() // blocks until the running requests have finished
	defer s.issuer.Close()
	for _, started := range s.clusters {
		if c, err := started(); err == nil {
			c.Stop()
		}
	}
}
