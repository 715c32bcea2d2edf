package listing

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/internal/enum"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/member/peers"
)

const (
	defaultReposPage = 100
	maxReposPage     = 1000
	// RankTimeout is how long a node has to rank its repositories.
	RankTimeout = 45 * time.Second
)

// ListRepositories returns the repositories with the largest backlog, the oldest waiting packet, or the most recent traffic.
func (l *Listings) ListRepositories(ctx context.Context, q *waystationv1.ListRepositoriesRequest) (*waystationv1.ListRepositoriesResponse, error) {
	req, err := l.rankRequest(ctx, q)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, RankTimeout)
	defer cancel()
	answers, _ := peers.Ask(ctx, l.cluster.Leaders(), peerv1.PeerClient.RankRepos, l.RankRepos, req)
	rows, unanswered := l.mergeRankings(req, answers)
	out := &waystationv1.ListRepositoriesResponse{Unanswered: unanswered}
	if len(rows) == int(req.GetLimit()) { // the extra row only shows that there is another page
		rows = rows[:len(rows)-1]
		order := census.Order(req.GetOrder())
		out.Cursor = formatCursor(order, order.PlaceOf(&rows[len(rows)-1]))
	}
	for _, r := range rows {
		out.Repos = append(out.Repos, &waystationv1.RepositorySummary{
			RepoId: r.Repo, Backlog: r.Backlog, BacklogBytes: r.Bytes, OldestAcceptedAt: wire.TimestampOf(r.OldestMs), LastMinute: r.LastMinute,
		})
	}
	return out, nil
}

// rankRequest checks q, and translates it into the request for the leaders.
func (l *Listings) rankRequest(ctx context.Context, q *waystationv1.ListRepositoriesRequest) (*peerv1.RankReposRequest, error) {
	order := slices.Index([]string{census.ByBacklog: "backlog", census.ByAge: "age", census.ByRate: "rate"}, cmp.Or(q.GetBy(), "backlog"))
	switch {
	case order < 0:
		return nil, refuse.Invalid("by", fmt.Sprintf("%.40q: want backlog, age or rate", q.GetBy()))
	case q.GetLimit() > maxReposPage:
		return nil, refuse.Invalid("limit", "must be at most 1,000")
	case q.GetPrefix() != "" && (namespace.IsQualified(q.GetPrefix()) || refuse.CheckRepository(q.GetPrefix()) != nil):
		return nil, refuse.Invalid("prefix", "must be the beginning of a repository's name, in UTF-8")
	}
	after, err := parseCursor(census.Order(order), q.GetCursor())
	if err != nil {
		return nil, err
	}
	var group repository.GroupID
	if q.GetGroup() != "" {
		if group, err = l.cluster.GroupID(ctx, q.GetGroup()); err != nil {
			return nil, err
		}
	}
	return &peerv1.RankReposRequest{
		Namespace: uint32(namespace.FromContext(ctx).ID), Order: uint32(order), Group: uint32(group), Prefix: q.GetPrefix(),
		AfterWeight: after.Weight, AfterRepo: after.Repo, Limit: cmp.Or(q.GetLimit(), defaultReposPage) + 1,
	}, nil
}

func (l *Listings) mergeRankings(q *peerv1.RankReposRequest, answers map[identity.NodeID]*peerv1.RankReposResponse) (rows []census.Row, unanswered []uint32) {
	ranking, seen, answered := census.NewRanking(q), map[string]bool{}, partition.NewCoverage(l.layout())
	for _, a := range answers {
		answered.Add(a.GetPartitions()...)
		for _, r := range a.GetRepos() {
			if !seen[r.GetName()] { // two nodes answer for a partition whose leadership has just moved
				seen[r.GetName()] = true
				ranking.Add(census.Row{Repo: r.GetName(), Backlog: r.GetBacklog(), Bytes: r.GetBytes(), OldestMs: r.GetOldestMs(), LastMinute: r.GetLastMinute()})
			}
		}
	}
	return ranking.Rows(), answered.MissingNumbers(l.layout())
}

// RankRepos implements peerv1.PeerServer.
func (l *Listings) RankRepos(ctx context.Context, q *peerv1.RankReposRequest) (*peerv1.RankReposResponse, error) {
	q = proto.CloneOf(q) // copy q, because concurrent calls to other nodes read it
	q.Limit = min(max(q.GetLimit(), 1), maxReposPage+1)
	rows, partitions, err := l.census.Repos(ctx, q)
	if err != nil {
		return nil, err
	}
	out := &peerv1.RankReposResponse{Partitions: enum.Convert[uint32](partitions)}
	for _, r := range rows {
		out.Repos = append(out.Repos, &peerv1.RankedRepo{Name: r.Repo, Backlog: r.Backlog, Bytes: r.Bytes, OldestMs: r.OldestMs, LastMinute: r.LastMinute})
	}
	return out, nil
}

// A cursor is the order u8, then the weight u64 and the name of the page's last row.
const cursorHeader = 1 + 8

func formatCursor(order census.Order, last census.Place) string {
	b := binary.BigEndian.AppendUint64([]byte{byte(order)}, last.Weight)
	return base64.RawURLEncoding.EncodeToString(append(b, last.Repo...))
}

func parseCursor(order census.Order, cursor string) (after census.Place, err error) {
	if cursor == "" {
		return after, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(b) <= cursorHeader || b[0] != byte(order) || !utf8.Valid(b[cursorHeader:]) {
		return after, refuse.Invalid("cursor", "is not a cursor from an earlier response in the same order")
	}
	return census.Place{Weight: binary.BigEndian.Uint64(b[1:]), Repo: string(b[cursorHeader:])}, nil
}
