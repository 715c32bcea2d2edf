package conformance

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	pb "github.com/waystation/waystation/messages/waystation/v1"
)

// cluster consists of two scripted nodes, and has one partition. By default the nodes accept packets in the order in
// which the client numbered them, and confirm settlements and renewals. A script can override these answers with rules.
// The nodes deliver packets only when the script tells them to. A packet's content is its name in the script.
type cluster struct {
	events *eventLog
	nodes  []*node

	mu        sync.Mutex
	rules     []rule
	notBefore map[string]time.Time // when each refused request may be retried; the key is the first two words of the request's event
	leader    int                  // the number of the leading node, starting at 1
	term      uint64
	sequences map[string][]string // the names of each repository's packets, in sequence order
	producers map[[2]string]*producerRecord
	epoch     uint64   // the last epoch assigned to a producer name
	reserves  bool     // whether opening a name assigns three epochs
	replaced  bool     // whether another cluster answers after the next read
	workers   []string // the workers' ids in order of appearance
	streams   []*workStream
	group     *filter // nil while the group is missing
	rival     *filter // the group that another worker creates just before the client does
}

// rule replaces the usual answer to the events that match its pattern.
type rule struct {
	pattern words
	always  bool
	action  string    // one of the constants below, or empty
	refusal *pb.Error // the error to answer with, if action is empty
}

const (
	breakBefore = "break"
	breakAfter  = "store and break"
	noAnswer    = "no answer"
)

// errBroken makes a transport drop the connection.
var errBroken = errors.New("the script broke the connection")

// errDeleted ends a stream whose group was deleted.
var errDeleted = errors.New("the group was deleted")

func startCluster(t *testing.T, events *eventLog) *cluster {
	c := &cluster{
		events: events, leader: 1, term: 1, group: &filter{}, notBefore: map[string]time.Time{},
		sequences: map[string][]string{}, producers: map[[2]string]*producerRecord{},
	}
	c.nodes = []*node{startNode(t, c, 1), startNode(t, c, 2)}
	return c
}

func (c *cluster) addresses(n uint64, grpc bool) string {
	var list []string
	for _, node := range c.nodes[:n] {
		if grpc {
			list = append(list, node.route.GetGrpc())
		} else {
			list = append(list, node.route.GetHttp())
		}
	}
	return strings.Join(list, ",")
}

// step runs a line of the script that begins with `node`.
func (c *cluster) step(line string) error {
	verb, rest, _ := strings.Cut(line, " ")
	number, _ := strconv.Atoi(verb)
	if rest == "dies" && number >= 1 && number <= len(c.nodes) {
		c.nodes[number-1].stop() // called without the lock, because stop waits for requests that need the lock
		return nil
	}
	if number >= 1 && number <= len(c.nodes) && (c.nodes[number-1].link.step(rest) || c.nodes[number-1].identity.step(rest)) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case rest == "leads" && number >= 1 && number <= len(c.nodes):
		c.leader, c.term = number, c.term+1
		return nil
	case c.groupStep(line):
		return nil
	case line == "deletes group" && len(c.streams) > 0:
		c.group = nil
		c.streams[len(c.streams)-1].end(errDeleted)
		return nil
	case line == "reserves epochs":
		c.reserves = true
		return nil
	case line == "is replaced":
		c.replaced = true
		return nil
	case verb == "recovers":
		c.rules = nil
		return nil
	case verb == "once", verb == "always":
		return c.addRule(rest, verb == "always")
	case len(c.streams) == 0:
		return errors.New("unknown step, or no worker has opened a stream")
	}
	return c.streams[len(c.streams)-1].step(verb, rest)
}

func (c *cluster) addRule(text string, always bool) error {
	pattern, action, _ := strings.Cut(text, " => ")
	r := rule{pattern: parseWords(pattern), always: always, action: action}
	if action != breakBefore && action != breakAfter && action != noAnswer {
		r.action, r.refusal = "", new(pb.Error)
		if err := prototext.Unmarshal([]byte(action), r.refusal); err != nil {
			return fmt.Errorf("parse the refusal: %w", err)
		}
	}
	c.rules = append(c.rules, r)
	return nil
}

// observe logs a request as an event. It returns the rule that matches the event, or the zero rule if none
// matches. It also reports a client that repeats a refused request before the retry delay has passed.
func (c *cluster) observe(format string, args ...any) rule {
	event := c.events.add(format, args...)
	subject := event[0] + " " + event[1]
	if early := time.Until(c.notBefore[subject]); early > 0 {
		c.events.add("too-early %s by=%s", event[1], early)
	}
	i := slices.IndexFunc(c.rules, func(r rule) bool { return event.matches(r.pattern) })
	if i < 0 {
		return rule{}
	}
	r := c.rules[i]
	if !r.always {
		c.rules = slices.Delete(c.rules, i, i+1)
	}
	// Require only 90 % of the delay, because the client's timer may fire a little early.
	c.notBefore[subject] = time.Now().Add(time.Duration(r.refusal.GetRetryAfterMs()) * time.Millisecond * 9 / 10)
	return r
}
