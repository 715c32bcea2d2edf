//go:build unix

package sqs_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// TestCeleryThroughRestarts checks what the manual says about kombu. After a failed receive, a worker with kombu 5.7.0 never
// receives again. So a rolling restart must fail no receive, behind nginx or a balancer without health checks. It survives crashes only
// behind the manual's nginx, and kombu 5.6.2 survives them anywhere.
func TestCeleryThroughRestarts(t *testing.T) {
	if !*enabled {
		t.Skip("run `make sqs-clients`")
	}
	p := install(t)
	c, _ := startCluster(t)
	nginx, tcp := newKeys(t, c, "https://"+startNginx(t, c, "sqs")), newKeys(t, c, "https://"+startBalancer(t, c.Team.HTTP))
	tr := newTrial(t, p, tcp)
	url := tr.createQueue("celery.fifo", visibility)
	sender := tr.startDriver("celery", tcp.admin, p.python, "python/tasks.py")
	tr.goSend(func() error { return sender.send(tr.sending, url, false) })
	start := func(name string, env []string) {
		tr.startFramework(name, env, p.python, "-m", "celery", "--workdir", "python", "--app", "tasks", "worker", "--concurrency", "1")
	}
	start("kombu-5.6.2-behind-tcp", withEarlierKombu(tcp.admin))
	start("kombu-5.7.0-behind-nginx", nginx.admin)
	start("kombu-5.7.0-behind-tcp", tcp.admin)
	tr.awaitProgress("before the restarts")

	nodes := nodesOf(t, c)
	for _, n := range nodes {
		testkit.Must(c.Node(n.Name).WhileStopped(tr.ctx, nil))
	}
	tr.awaitProgress("after a rolling restart")

	tr.workers = tr.workers[:2]
	for _, n := range nodes {
		testkit.NoError(t, c.Node(n.Name).KillAndRestart(tr.ctx, 0))
	}
	tr.awaitProgress("after a crash of each node")
	tr.finish()
}

// withEarlierKombu returns a copy of a worker's variables, with which it imports the packages of requirements-earlier.txt.
func withEarlierKombu(env []string) []string {
	i := slices.IndexFunc(env, func(v string) bool { return strings.HasPrefix(v, "PYTHONPATH=") })
	return append(slices.Clone(env), env[i]+":"+testkit.Must(filepath.Abs("python/.venv/earlier")))
}
