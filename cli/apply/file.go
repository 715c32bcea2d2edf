// Package apply makes a cluster's namespaces, shared limits, groups, schedules, keys, rules, issuers and preferred zones match a YAML file.
// It uses only the public API.
//
// [Parse] reads the file. [NewPlan] compares the file with the cluster, and asks the cluster to validate every setting.
// [Plan.Apply] makes the changes. Only the last step changes anything. No object is ever deleted, and a setting that the file omits stays as it is.
package apply

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/yamltext"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// MaxFileBytes limits a file.
const MaxFileBytes = 16 << 20

// File is the state that a file asks for.
type File struct {
	name       string
	zones      *wantedZones // if nil, the cluster's preferred zones stay unchanged
	namespaces []*wantedNamespace
	issuers    []*wantedIssuer // nil if the file has no such section
	access     wantedAccess    // of the whole cluster
	lines      map[string]int  // of the sections of `cluster:`
}

// Sources reads what a file refers to.
type Sources struct {
	// ReadFile returns the content of a schedule's packet, a secret, a CA or a key set.
	ReadFile func(path string) ([]byte, error)
	// Variable returns an environment variable, or "".
	Variable func(name string) string
	// WebhookSecret returns the secret in the content of a webhook's secret_file.
	WebhookSecret func(content []byte) (string, error)
}

// place is the name of an object in the file, and the lines of the object and of its keys.
type place struct {
	name  string
	line  int
	lines map[string]int
}

type wantedNamespace struct {
	place
	settings     *waystationv1.NamespaceSettings
	sharedLimits []*wantedLimit
	groups       []*wantedGroup
	schedules    []*wantedSchedule
	access       wantedAccess

	maxPacketBytes uint64 // once the settings are applied
}

type wantedGroup struct {
	place
	settings *waystationv1.GroupSettings
}

type wantedSchedule struct {
	place
	definition *waystationv1.ScheduleDefinition
}

const example = "begin with `namespaces:`, and below it `  default:` with its `groups:` and `schedules:`"

// Parse reads a file that is called name in messages. The error is a *[Faults].
func Parse(name string, data []byte, sources Sources) (*File, error) {
	r := &reader{faults: Faults{file: name}, sources: sources, budget: maxValues, bareTags: map[[2]int]bool{}, secrets: map[string]int{}}
	f := &File{name: name, lines: map[string]int{}}
	text := r.decodeText(data)
	next, empty := yamltext.Documents(text), true
	for len(r.faults.list) < maxFaults {
		var doc yaml.Node
		if err := next(&doc); err != nil {
			if !errors.Is(err, io.EOF) {
				r.failSyntax(text, err)
			}
			break
		}
		if root := doc.Content[0]; !isNull(root) {
			empty = false
			r.document(root, f)
		}
	}
	if empty && len(r.faults.list) == 0 {
		r.faults.add(0, "is empty: "+example)
	}
	r.checkNamespacesOnce(f)
	return f, r.faults.err()
}

func (r *reader) document(root *yaml.Node, f *File) {
	for _, p := range r.pairs(root, "the file") {
		switch key := p.key.Value; {
		case key == "namespaces":
			for _, ns := range r.pairs(p.value, key) {
				f.namespaces = append(f.namespaces, r.namespace(ns))
			}
		case key == kindCluster:
			r.cluster(p.value, f)
		case key == preferredZonesKey || key == "zones":
			r.fail(p.key, "%s: write `cluster:`, and below it `  %s: [a, b]`", key, preferredZonesKey)
		case key == "issuers" || key == "keys" || key == "rules":
			r.fail(p.key, "%s: write issuers below `cluster:`, and keys and rules there or below a namespace", key)
		case strings.HasPrefix(key, "x-"): // holds anchors
		case key == "groups" || key == "schedules" || key == sharedLimitsKey:
			r.fail(p.key, "%s belong to a namespace: %s", key, example)
		default:
			r.failUnknownKey(p.key, "the file", []string{"namespaces", kindCluster})
		}
	}
}

func (r *reader) cluster(n *yaml.Node, f *File) {
	for _, p := range r.pairs(n, kindCluster) {
		key := p.key.Value
		if line, twice := f.lines[key]; twice {
			r.fail(p.key, "%s is already in line %d: keep one of the two", key, line)
			continue
		}
		switch f.lines[key] = p.key.Line; key {
		case preferredZonesKey:
			f.zones = &wantedZones{p.key.Line, r.zoneNames(p)}
		case "issuers":
			f.issuers = []*wantedIssuer{}
			for _, x := range r.pairs(p.value, key) {
				f.issuers = append(f.issuers, r.issuer(x))
			}
		case "keys", "rules":
			r.access(p, &f.access)
		default:
			r.failUnknownKey(p.key, kindCluster, []string{preferredZonesKey, "issuers", "keys", "rules"})
		}
	}
}

// checkNamespacesOnce refuses a namespace that two documents name.
func (r *reader) checkNamespacesOnce(f *File) {
	first := map[string]int{}
	for _, ns := range f.namespaces {
		if line, ok := first[ns.name]; ok {
			r.faults.add(ns.line, "the namespace %q is already in line %d: merge the two", ns.name, line)
		}
		first[ns.name] = ns.line
	}
}

func placeOf(p pair) place { return place{p.key.Value, p.key.Line, map[string]int{}} }

// lineOf returns the line of a key, or that of the object if the file does not have the key.
func (p *place) lineOf(key string) int {
	return cmp.Or(p.lines[key], p.line)
}

func (r *reader) namespace(at pair) *wantedNamespace {
	ns := &wantedNamespace{place: placeOf(at), settings: &waystationv1.NamespaceSettings{}}
	if err := namespace.CheckName(ns.name); err != nil {
		r.fail(at.key, "namespace %v", err)
	}
	for _, p := range r.pairs(at.value, "a namespace") {
		switch ns.lines[p.key.Value] = p.key.Line; p.key.Value {
		case "groups":
			for _, g := range r.pairs(p.value, "groups") {
				ns.groups = append(ns.groups, r.group(g))
			}
		case sharedLimitsKey:
			for _, x := range r.pairs(p.value, sharedLimitsKey) {
				ns.sharedLimits = append(ns.sharedLimits, r.sharedLimit(x))
			}
		case "schedules":
			for _, s := range r.pairs(p.value, "schedules") {
				ns.schedules = append(ns.schedules, r.schedule(s))
			}
		case "keys", "rules":
			r.access(p, &ns.access)
		default:
			r.setting(ns.settings, p, "a namespace", "groups", "schedules", sharedLimitsKey, "keys", "rules")
		}
	}
	return ns
}

func (r *reader) group(at pair) *wantedGroup {
	g := &wantedGroup{place: placeOf(at), settings: &waystationv1.GroupSettings{}}
	for _, p := range r.pairs(at.value, "a group") {
		g.lines[p.key.Value] = p.key.Line
		r.setting(g.settings, p, "a group")
	}
	return g
}

func scheduleKeys() []string {
	return []string{"cron", "time_zone", "repo", "content", "content_file", "encoding", "kind", "metadata", "priority", "time_to_live"}
}

func (r *reader) schedule(at pair) *wantedSchedule {
	s := &wantedSchedule{place: placeOf(at), definition: &waystationv1.ScheduleDefinition{Packet: &waystationv1.CodePacket{}}}
	faults := len(r.faults.list)
	for _, p := range r.pairs(at.value, "a schedule") {
		s.lines[p.key.Value] = p.key.Line
		r.scheduleSetting(s.definition, p)
	}
	for _, required := range []string{"cron", "repo"} {
		if s.lines[required] == 0 && len(r.faults.list) == faults {
			r.fail(at.key, "the schedule %q has no %s: add it", s.name, required)
		}
	}
	if line := s.lines["content_file"]; line != 0 && s.lines["content"] != 0 {
		r.faults.add(line, "content_file: the schedule also has content: keep one of the two")
	} else if line != 0 {
		s.lines["content"] = line
	}
	// The API's names for two of the keys, by which the cluster reports faults.
	s.lines["repo_id"], s.lines["content_encoding"] = s.lineOf("repo"), s.lineOf("encoding")
	return s
}

func (r *reader) scheduleSetting(d *waystationv1.ScheduleDefinition, p pair) {
	packet := d.GetPacket()
	switch p.key.Value {
	case "cron":
		d.Cron = r.text(p)
	case "time_zone":
		d.TimeZone = r.text(p)
	case "repo":
		packet.RepoId = r.text(p)
	case "content":
		packet.Content = []byte(r.text(p))
	case "content_file":
		packet.Content = r.contentFile(p)
	case "encoding":
		packet.ContentEncoding = waystationv1.ContentEncoding(r.choice(p, wire.EncodingNames()...))
	case "priority":
		packet.Priority = waystationv1.Priority(r.choice(p, wire.PriorityNames()...))
	case "kind":
		packet.Kind = r.text(p)
	case "time_to_live":
		packet.TimeToLive = r.duration(p)
	case "metadata":
		packet.Metadata = map[string]string{}
		for _, x := range r.pairs(p.value, "metadata") {
			packet.Metadata[x.key.Value] = r.text(x)
		}
	default:
		r.failUnknownKey(p.key, "a schedule", scheduleKeys())
	}
}

func (r *reader) contentFile(p pair) []byte {
	path, ok := r.scalar(p)
	if !ok {
		return nil
	}
	content, err := r.sources.ReadFile(path)
	if err != nil {
		r.fail(p.key, "content_file: %v", err)
	}
	r.spend(p.key, len(content)/bytesPerValue)
	return content
}

// choice returns the index of a value among names.
func (r *reader) choice(p pair, names ...string) int {
	text, ok := r.scalar(p)
	i := slices.Index(names, strings.ToLower(text))
	if ok && i < 0 {
		r.failValue(p, "one of "+strings.Join(names, ", "))
	}
	return max(i, 0)
}
