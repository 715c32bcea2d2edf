package server

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// searchRepos reads all pages of a repository search. It returns the matches and each page's cursor.
func (f *fixture) searchRepos(key, query string) (matches string, cursors []string) {
	f.t.Helper()
	for cursor := ""; len(cursors) == 0 || cursor != ""; cursors = append(cursors, cursor) {
		step := answerTo[struct {
			Repos []struct {
				Repo     string `json:"repo_id"`
				Sequence string
			}
			Cursor     string
			Unanswered []int
		}](f, request{route: "GET /v1/search/repos?" + query + "&cursor=" + cursor, key: key})
		for _, r := range step.Repos {
			matches += strings.TrimSuffix(" "+r.Repo+":"+r.Sequence, ":")
		}
		testkit.Equal(f.t, "unanswered partitions", len(step.Unanswered), 0)
		cursor = step.Cursor
	}
	return strings.TrimSpace(matches), cursors
}

func TestRepositoriesAreFoundByNameAndPacketID(t *testing.T) {
	t.Parallel()
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"ci"}`)
		f.postOK("/v1/namespaces", `{"name":"shop"}`)
		f.publishWith("acme/idle", "x", "Packet-Id", "order-7")
		f.settleNext(asDone)
		for _, repo := range []string{"acme/api", "acme/api2", "acme/web", "other/API", "other/Größe"} {
			f.publishWith(repo, "x")
		}
		f.publishWith("acme/web", "x", "Packet-Id", "order-7")
		f.publishWith("acme/shop", "x", "Packet-Id", "order-7", "Namespace", "shop")
		for _, n := range nodes {
			for query, want := range map[string]string{
				"limit=2":                       "acme/api acme/api2 acme/idle acme/web other/API other/Größe",
				"prefix=acme/api&limit=1":       "acme/api acme/api2",
				"prefix=ACME":                   "",
				"contains=aPi":                  "acme/api acme/api2 other/API",
				"contains=GR%C3%96":             "other/Größe",
				"packet_id=order-7&limit=1":     "acme/idle:1 acme/web:2",
				"packet_id=order-7&contains=we": "acme/web:2",
				"packet_id=order":               "",
			} {
				got, _ := n.searchRepos("", query)
				testkit.Equal(t, query, got, want)
			}
			inShop := n.serve(request{route: "GET /v1/search/repos?packet_id=order-7", header: http.Header{"Waystation-Namespace": {"shop"}}})
			testkit.Equal(t, "in a namespace", strings.TrimSpace(inShop.Body.String()), `{"repos":[{"repo_id":"acme/shop","head":"1","backlog":"1","sequence":"1"}],"cursor":""}`)
			n.getRefused("/v1/search/repos?prefix=%FF", http.StatusBadRequest, "UTF-8")
			n.getRefused("/v1/search/repos?cursor=_w", http.StatusBadRequest, "cursor")
		}
	})
}

// searchText reads all pages of a text search. It returns the matches, the number of requests, and the number of incompletely searched packets.
func (f *fixture) searchText(query string) (matches []string, steps, incomplete int) {
	f.t.Helper()
	for cursor := ""; steps == 0 || cursor != ""; steps++ {
		step := answerTo[struct {
			Packets    []struct{ Sequence, Field, Before, Match, After string }
			Cursor     string
			Incomplete int
		}](f, request{route: "GET /v1/search/packets?" + query + "&cursor=" + cursor})
		for _, m := range step.Packets {
			matches = append(matches, fmt.Sprintf("%s %s %s[%s]%s", m.Sequence, m.Field, m.Before, m.Match, m.After))
		}
		cursor, incomplete = step.Cursor, incomplete+step.Incomplete
	}
	return matches, steps, incomplete
}

func TestTextIsFoundInAllStoredPackets(t *testing.T) {
	t.Parallel()
	withTimedCluster(t, func(t *testing.T, nodes []*fixture) {
		f := nodes[0]
		f.postOK("/v1/groups", `{"name":"ci","max_batch":1}`)
		for _, content := range []string{"a dead needle", "a redriven needle", "a settled needle"} {
			f.publishWith("r", content)
		}
		f.settleNext(asDead)
		f.settleNext(asDead)
		f.settleNext(asDone)
		f.postOK("/v1/groups/ci/dead/redrive", `{"repo_id":"r","sequence":2}`)
		f.publishWith("r", "x", "Packet-Id", "NEEDLE-1")
		f.publishWith("r", "x", "Kind", "needles")
		f.publishWith("r", "x", "Meta-Tool", "Needle")
		f.publishWith("r", gzipped("gzip needle"), "Content-Encoding", "gzip")
		f.publishWith("r", zstdOf("zstd needle"), "Content-Encoding", "zstd", "Priority", "high")
		f.publishWith("r", "\xffneedle\x00")
		f.publishWith("r", gzipped("a cut needle")[:12], "Content-Encoding", "gzip")
		f.publishWith("r", "hay")
		for _, n := range nodes {
			matches, steps, incomplete := n.searchText("repo=r&text=neeDle&limit=3")
			testkit.Equal(t, "the matches", matches, []string{
				"1 content a dead [needle]", "4 content a redriven [needle]", "5 packet_id [NEEDLE]-1", "6 kind [needle]s", "7 metadata tool=[Needle]",
				"8 content gzip [needle]", "9 content zstd [needle]", "10 content \uFFFD[needle]\x00",
			})
			testkit.Prints(t, "steps, and incomplete packets", "3 1", steps, incomplete)
			n.getRefused("/v1/search/packets?repo=r&text=%FF", http.StatusBadRequest, "UTF-8")
			n.getRefused("/v1/search/packets?repo=typo&text=x", http.StatusNotFound, "compare the name")
		}
	})
}

func TestTextSearchCrossesChunksAndPagesAndLimitsItsSteps(t *testing.T) {
	t.Parallel()
	withTimedFixture(t, func(t *testing.T, f *fixture) {
		var packets, want []string
		for i := range 300 { // the packets fill more than a page, and place the text at each offset near the 64 KiB boundary
			content := gzipped(strings.Repeat("-", 64<<10-50+i) + "Größe" + strings.Repeat("+", 1000))
			packets = append(packets, fmt.Sprintf(`{"repo_id":"r","content_encoding":"gzip","content":%q}`, base64.StdEncoding.EncodeToString([]byte(content))))
			want = append(want, fmt.Sprintf("%d content %s[Größe]%s", i+1, strings.Repeat("-", 60), strings.Repeat("+", 60)))
		}
		f.postOK("/v1/packets", `{"packets":[`+strings.Join(packets, ",")+`]}`)
		matches, _, _ := f.searchText("repo=r&text=GR%C3%96%C3%9FE&limit=1000")
		testkit.Equal(t, "the matches", matches, want)

		f.publishWith("bomb", strings.Repeat(zstdOf(strings.Repeat("-", 1<<20)), 65)+zstdOf("needle"), "Content-Encoding", "zstd")
		f.publishWith("bomb", "needle")
		matches, steps, incomplete := f.searchText("repo=bomb&text=needle")
		testkit.Prints(t, "matches, steps and incomplete packets", "[2 content [needle]] 2 1", matches, steps, incomplete)
	})
}
