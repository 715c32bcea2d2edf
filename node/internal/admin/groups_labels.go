package admin

import (
	"context"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/cluster/meta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

var refusalLabelLimit = refuse.Invalid("labels", "a group may have at most 128 labels, with 64 KiB of names and values together: an empty value removes a label")

// labelChanges validates the labels in s, and returns them as changes to the labels that a group has.
func labelChanges(have []meta.Label, s *waystationv1.GroupSettings) (changes []meta.Label, err error) {
	given := s.GetLabels()
	if len(given) > 2*meta.MaxLabels { // an update may remove all labels, and set as many
		return nil, refusalLabelLimit
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if name == "" || len(name) > meta.MaxLabelName || !utf8.ValidString(name) || !utf8.ValidString(given[name]) {
			return nil, refuse.Invalid("labels", "a label's name is 1 to 255 bytes of UTF-8, and its value is UTF-8")
		}
		changes = append(changes, meta.Label{Name: name, Value: given[name]})
	}
	switch merged, fits := meta.MergeLabels(have, changes); {
	case !fits:
		return nil, refusalLabelLimit
	case len(have)+len(merged) == 0: // there is nothing to remove
		return nil, nil
	}
	return changes, nil
}

// setInMeta stores a group's encoded settings and the changes to its labels in one step. The settings may be nil if there are such changes.
func (g *Groups) setInMeta(ctx context.Context, name string, version uint32, settings []byte, labels []meta.Label) (record meta.ConsumerGroup, err error) {
	if len(labels) == 0 {
		record, err = g.Calls.SetGroup(ctx, name, version, settings)
	} else {
		record, err = g.Calls.LabelGroup(ctx, name, version, settings, labels)
	}
	return record, groupRefusal(err)
}

// relabel changes only a group's labels. The partitions have no part in that.
func (g *Groups) relabel(ctx context.Context, name string, labels []meta.Label) (*waystationv1.UpdateGroupResponse, error) {
	record, err := g.setInMeta(ctx, name, 0, nil, labels)
	if err != nil {
		return nil, err
	}
	out, err := groupToProto(record)
	return &waystationv1.UpdateGroupResponse{Group: out}, err
}

func labelsToProto(labels []meta.Label) map[string]string {
	if len(labels) == 0 {
		return nil
	}
	out := make(map[string]string, len(labels))
	for _, x := range labels {
		out[x.Name] = x.Value
	}
	return out
}
