package apply

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/setting"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// FieldChange is the change of one setting. A value is written as in the file, or is empty if the
// setting is not set.
type FieldChange struct {
	Field string `json:"field"`
	From  string `json:"from"`
	To    string `json:"to"`
}

// diffSettings compares the settings of two groups, or of two namespaces.
func diffSettings(have, want proto.Message) (list []FieldChange) {
	for _, s := range setting.Declared(want) {
		if from, to := settingText(have, s), settingText(want, s); from != to {
			list = append(list, FieldChange{s.Name(), from, to})
		}
	}
	return list
}

func diffNamespaces(have, want *waystationv1.NamespaceSettings) []FieldChange {
	list := diffSettings(have, want)
	if from, to := limitsText(have.GetLimits()), limitsText(want.GetLimits()); from != to {
		list = append(list, FieldChange{limitsKey, from, to})
	}
	return list
}

// groupUpdate returns the file's settings of a group, without those that act even if they do not change: setting a variant
// restarts a stopped one, and `paused: false` ends holds.
func groupUpdate(given *waystationv1.GroupSettings, changes []FieldChange) *waystationv1.GroupSettings {
	update := proto.CloneOf(given)
	if !slices.ContainsFunc(changes, func(c FieldChange) bool { return strings.HasPrefix(c.Field, "variant") }) {
		update.Variant, update.VariantShare, update.VariantMatch, update.VariantMaxFailures = nil, nil, nil, nil
	}
	if !slices.ContainsFunc(changes, func(c FieldChange) bool { return c.Field == "paused" }) {
		update.Paused = nil
	}
	return update
}

// keepOmitted completes a schedule of the file from the existing one, because an update replaces the whole definition.
func (s *wantedSchedule) keepOmitted(have *waystationv1.ScheduleDefinition) {
	to, from := s.definition.GetPacket(), have.GetPacket()
	for key, keep := range map[string]func(){
		"time_zone":    func() { s.definition.TimeZone = have.GetTimeZone() },
		"content":      func() { to.Content = from.GetContent() },
		"kind":         func() { to.Kind = from.GetKind() },
		"metadata":     func() { to.Metadata = from.GetMetadata() },
		"priority":     func() { to.Priority = from.GetPriority() },
		"time_to_live": func() { to.TimeToLive = from.GetTimeToLive() },
	} {
		if s.lines[key] == 0 {
			keep()
		}
	}
	if s.lines["content"] == 0 && s.lines["encoding"] == 0 { // the encoding describes the content
		to.ContentEncoding = from.GetContentEncoding()
	}
}

func diffSchedules(have, want *waystationv1.ScheduleDefinition) (list []FieldChange) {
	from, to := scheduleTexts(have), scheduleTexts(want)
	for _, key := range scheduleKeys() {
		if from[key] != to[key] {
			list = append(list, FieldChange{key, from[key], to[key]})
		}
	}
	return list
}

// scheduleTexts returns a schedule's settings like settingText, by their keys in the file.
func scheduleTexts(d *waystationv1.ScheduleDefinition) map[string]string {
	p := d.GetPacket()
	var metadata []string
	for key, value := range p.GetMetadata() {
		metadata = append(metadata, quote(key)+": "+quote(value))
	}
	texts := map[string]string{
		"cron": optionalText(d.GetCron()), "time_zone": optionalText(d.GetTimeZone()), "repo": optionalText(p.GetRepoId()),
		"content": contentText(p.GetContent()), "kind": optionalText(p.GetKind()), "metadata": listText("{", metadata, "}"),
		"time_to_live": durationText(p.GetTimeToLive()),
	}
	if p.GetPriority() != 0 {
		texts["priority"] = strings.ToLower(p.GetPriority().String())
	}
	if p.GetContentEncoding() != 0 {
		texts["encoding"] = strings.ToLower(p.GetContentEncoding().String())
	}
	return texts
}

// contentText returns short text as it is, and other content as its size and checksum.
func contentText(content []byte) string {
	if len(content) <= 60 && utf8.Valid(content) {
		return optionalText(string(content))
	}
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%d bytes, sha256 %x", len(content), sum[:8])
}
