package api

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/waystation/waystation/actors/refuse"
)

// params are what the path and the query of a request say.
type params struct {
	repo   string
	group  string
	packet string     // its id or its sequence
	query  url.Values // only what the endpoint declares
}

// methods are a path's endpoints. HEAD goes where GET goes. Early ones answer
// before there are any calls.
type methods struct {
	get, post, remove endpoint
	early             bool
}

func (m methods) of(method string) endpoint {
	switch method {
	case http.MethodGet, http.MethodHead:
		return m.get
	case http.MethodPost:
		return m.post
	case http.MethodDelete:
		return m.remove
	}
	return endpoint{}
}

func (m methods) allow() string {
	var names []string
	if m.get.handle != nil {
		names = append(names, http.MethodGet, http.MethodHead)
	}
	if m.post.handle != nil {
		names = append(names, http.MethodPost)
	}
	if m.remove.handle != nil {
		names = append(names, http.MethodDelete)
	}
	return strings.Join(names, ", ")
}

var errNoRoute = &callError{Code: refuse.CodeNotFound, Message: "no such route: see docs/http.md, such as POST /v1/repos/{repo}/packets"}

// match finds a path's handlers. It works on the escaped path, segment by
// segment, as http.ServeMux would clean it and redirect: see repoOf.
func (h *HTTP) match(escaped string) (methods, params, error) {
	if m, ok := h.fixed[escaped]; ok {
		return m, params{}, nil
	}
	if rest, ok := strings.CutPrefix(escaped, "/v1/repos/"); ok {
		return h.matchRepo(strings.Split(rest, "/"))
	}
	if rest, ok := strings.CutPrefix(escaped, "/v1/groups/"); ok {
		return h.matchGroup(strings.Split(rest, "/"))
	}
	if h.pprof != nil && strings.HasPrefix(escaped, "/debug/pprof") {
		profiles := endpoint{handle: h.pprof, reads: readsAll}
		return methods{get: profiles, post: profiles, early: true}, params{}, nil
	}
	return methods{}, params{}, errNoRoute
}

// matchRepo reads {repo}, {repo}/packets, {repo}/packets/{packet}, {repo}/call,
// {repo}/webhook, {repo}/unpark or {repo}/results/{packet}.
func (h *HTTP) matchRepo(segments []string) (methods, params, error) {
	const packets = "packets"
	n := len(segments)
	switch {
	case n >= 2 && segments[n-1] == packets:
		return with(methods{get: looks(h.readPackets, "from", "limit"), post: takesPacket(h.publish)}, segments[:n-1])
	case n >= 3 && segments[n-2] == packets:
		return h.matchPacket(methods{get: looks(h.lookup, "by")}, segments[:n-2], segments[n-1])
	}
	switch {
	case n >= 2 && segments[n-1] == "call":
		return h.matchPost(segments, takesPacket(h.call, "group", "wait_ms"))
	case n >= 2 && segments[n-1] == "webhook":
		m, p, err := h.matchPost(segments, endpoint{handle: h.webhook, reads: readsAll})
		m.get.handle = probed(m.get.handle)
		return m, p, err
	case n >= 2 && segments[n-1] == "unpark":
		return h.matchPost(segments, looks(h.unpark))
	case n >= 3 && segments[n-2] == "results":
		return h.matchPacket(methods{get: looks(h.result, "group", "wait_ms", "by")}, segments[:n-2], segments[n-1])
	}
	return with(methods{get: looks(h.repository)}, segments)
}

func with(m methods, segments []string) (methods, params, error) {
	repo, err := repoOf(segments)
	return m, params{repo: repo}, err
}

func (h *HTTP) matchGroup(segments []string) (methods, params, error) {
	m, ok := h.groups[strings.Join(segments[1:], "/")]
	if !ok {
		return methods{}, params{}, errNoRoute
	}
	group, err := url.PathUnescape(segments[0])
	if err != nil || slices.Contains([]string{"", ".", ".."}, group) {
		return methods{}, params{}, invalid("group", strconv.Quote(group)+": name a group, as in /v1/groups/ci/pull")
	}
	return m, params{group: group}, nil
}
