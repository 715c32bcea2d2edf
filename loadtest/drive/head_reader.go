package drive

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/history"
)

// RepositoryReader is the part of a client that a headReader needs.
type RepositoryReader interface {
	Repository(ctx context.Context, repo string) (*client.RepositoryInfo, error)
}

// headReader keeps reading the newest sequence (the head) of the repositories whose history is
// recorded. For a caller that relies on the head, a stale read is as bad as a lost packet.
type headReader struct {
	reader  RepositoryReader
	history *history.Recorder
	names   *runNames
	clock   clock
}

const (
	// historyRepos is the number of repositories whose history is recorded. headReadInterval is the
	// time between two reads, over all readers together.
	historyRepos        = 8
	headReadInterval    = 5 * time.Millisecond
	headReadTimeout     = 10 * time.Second
	historyCheckTimeout = 10 * time.Second
	// headReaders is the number of concurrent readers, so that a read that waits for a leader does
	// not stop all reads.
	headReaders = 4
)

// sampleRepos picks the repositories to record at random.
func sampleRepos(repos int, seed uint64) []int {
	random := rand.New(rand.NewPCG(seed, 4))
	return random.Perm(repos)[:min(repos, historyRepos)]
}

// run reads until ctx ends. Failed reads are not recorded.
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
