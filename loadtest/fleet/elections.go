package fleet

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// Elections are counted by searching the nodes' log files for these raft messages. The files outlive a killed node, and show when each
// election began. The number of raft terms would be too high, because a planned leadership transfer also starts a new term.
const (
	candidateMessage = "became candidate at term "
	transferMessage  = "received MsgTimeoutNow"
)

var (
	candidateLine = regexp.MustCompile(`group=(\S+) .*` + candidateMessage + `(\d+)`)
	transferLine  = regexp.MustCompile(`group=(\S+) .*\[term (\d+)\] ` + transferMessage)
)

// LogElections wraps h so that it also logs the debug records that Fleet.Elections reads, whatever h's level is.
func LogElections(h slog.Handler) slog.Handler { return electionLog{h} }

type electionLog struct{ slog.Handler }

func (electionLog) Enabled(context.Context, slog.Level) bool { return true }

func (h electionLog) Handle(ctx context.Context, r slog.Record) error {
	if h.Handler.Enabled(ctx, r.Level) || isAboutElection(&r) {
		return h.Handler.Handle(ctx, r)
	}
	return nil
}

func isAboutElection(r *slog.Record) (is bool) {
	r.Attrs(func(a slog.Attr) bool {
		if a.Value.Kind() == slog.KindString {
			is = strings.Contains(a.Value.String(), candidateMessage) || strings.Contains(a.Value.String(), transferMessage)
		}
		return !is
	})
	return is
}

func (h electionLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return electionLog{h.Handler.WithAttrs(attrs)}
}

func (h electionLog) WithGroup(name string) slog.Handler {
	return electionLog{h.Handler.WithGroup(name)}
}

// Elections returns how many new terms the raft groups have started. If a leader asked for the new term, it is counted as a transfer, and
// otherwise as an election. The nodes must log through LogElections.
func (f *Fleet) Elections() (elections, transfers int, err error) {
	type rise struct {
		group string
		term  int
	}
	var logs []byte
	for _, n := range f.list() {
		log, err := os.ReadFile(n.log.Name())
		if err != nil {
			return 0, 0, fmt.Errorf("count elections: %w", err)
		}
		logs = append(logs, log...)
	}
	find := func(line *regexp.Regexp, ahead int) map[rise]bool {
		found := map[rise]bool{}
		for _, m := range line.FindAllSubmatch(logs, -1) {
			term, _ := strconv.Atoi(string(m[2])) // the regexp matches only digits here
			found[rise{string(m[1]), term + ahead}] = true
		}
		return found
	}
	asked := find(transferLine, 1)
	for r := range find(candidateLine, 0) {
		if asked[r] {
			transfers++
		} else {
			elections++
		}
	}
	return elections, transfers, nil
}
