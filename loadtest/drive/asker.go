package drive

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/history"
)

// RepositoryReader is what questions are asked of.
type RepositoryReader interface {
	Repository(ctx context.Context, repo string) (*client.RepositoryInfo, error)
}

// headReader asks the relay, all the time, for the newest number of the repositories
// whose history is recorded: an answer from a past that is over is as bad as a
// lost packet to who relies on it.
type headReader struct {
	reader  RepositoryReader
	history *history.Recorder
	names   *runNames
	clock   clock
}

const (
	// historyRepos are recorded; historyAsk is the time between two questions, all
	// in all; historyCheck how long the check may take.
	historyRepos        = 8
	headReadInterval    = 5 * time.Millisecond
	headReadTimeout     = 10 * time.Second
	historyCheckTimeout = 10 * time.Second
	// headReaders ask at the same time: one that waits for a leader is no reason
	// for the others to wait.
	headReaders = 4
)

// sampleRepos draws the repositories to be recorded.
func sampleRepos(repos int, seed uint64) []int {
	random := rand.New(rand.NewPCG(seed, 4))
	return random.Perm(repos)[:min(repos, historyRepos)]
}

// run asks until ctx ends. What was not answered tells nothing.
func (a *headReader) run(ctx context.Context, seed uint64) error {
	random := rand.New(rand.NewPCG(seed, 5))
	sample := a.history.Sample()
	for sleep(ctx, headReadInterval*headReaders) {
		a.readHead(ctx, sample[random.IntN(len(sample))])
	}
	return nil
}

func (a *headReader) readHead(ctx context.Context, repo int) {
	ctx, cancel := context.WithTimeout(ctx, headReadTimeout)
	defer cancel()
	call := a.clock.now()
	info, err := a.reader.Repository(ctx, a.names.repos[repo])
	switch {
	case err == nil:
		a.history.Read(repo, info.Head, call, a.clock.now())
	case client.ErrorCode(err) == client.CodeNotFound:
		a.history.Read(repo, 0, call, a.clock.now())
	}
}
