package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/waystation/waystation/internal/option"
)

// UnknownZones returns a message that names the unknown zones and suggests corrections, or "" if all zones are known. The
// second argument lists the --zone values of the cluster's nodes.
func UnknownZones(zones, known []string) string {
	var unknown []string
	for _, zone := range zones {
		if slices.Contains(known, zone) {
			continue
		}
		text := fmt.Sprintf("%.70q", zone)
		if first, _, isList := strings.Cut(zone, ","); isList && slices.Contains(known, first) {
			text += " (name the zones one by one, without commas)"
		} else if near := option.Nearest(zone, known); near != "" {
			text += fmt.Sprintf(" (did you mean %q?)", near)
		}
		unknown = append(unknown, text)
	}
	if len(unknown) == 0 {
		return ""
	}
	remedy := "start the nodes with --zone"
	if len(known) > 0 {
		remedy = "the cluster's zones are " + strings.Join(known, ", ")
	}
	return "no node is in zone " + strings.Join(unknown, " or ") + ": " + remedy
}
