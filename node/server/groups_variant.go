package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	maxVariantName  = 64
	maxVariantMatch = 256
)

// variant sets what the group's variant gets. Whatever is changed of it starts it
// again; another name, or other metadata, forgets what matched before.
func (x *settingsUpdate) variant(c *repository.GroupConfig) {
	s, was := x.s, c.Variant
	if s.Variant == nil && s.VariantShare == nil && s.VariantMatch == nil && s.VariantMaxFailures == nil {
		return
	}
	v := was
	if s.Variant != nil {
		if v.Name = s.GetVariant(); v.Name == "" { // ended
			v = repository.Variant{Epoch: was.Epoch}
		}
	}
	switch {
	case len(v.Name) > maxVariantName || !utf8.ValidString(v.Name):
		x.refuse("variant", "must be at most %d bytes of UTF-8", maxVariantName)
	case v.Name == "stable":
		x.refuse("variant", "is reserved for workers without a variant: choose another name")
	case v.Name == "" && (s.GetVariantShare() != 0 || s.GetVariantMatch() != "" || s.GetVariantMaxFailures() != 0):
		x.refuse("variant", "is missing: name the variant that these settings apply to")
	}
	x.percentage("variant_share", s.VariantShare, &v.Share)
	x.percentage("variant_max_failures", s.VariantMaxFailures, &v.MaxFailures)
	if s.VariantMatch != nil {
		var ok bool
		v.MatchName, v.MatchValue, ok = strings.Cut(s.GetVariantMatch(), "=")
		if s.GetVariantMatch() != "" && (!ok || v.MatchName == "") || len(s.GetVariantMatch()) > maxVariantMatch || !utf8.ValidString(s.GetVariantMatch()) {
			x.refuse("variant_match", "%.80q: want metadata as name=value, of at most %d bytes", s.GetVariantMatch(), maxVariantMatch)
		}
	}
	if v.Name != was.Name || v.MatchName != was.MatchName || v.MatchValue != was.MatchValue {
		v.Epoch++
	}
	v.Stopped, v.Run = "", was.Run+1
	c.Variant = v
}

// percentage sets a part of something, in hundredths of a percent.
func (x *settingsUpdate) percentage(field string, v *uint32, into *uint64) {
	switch {
	case v == nil:
	case *v > repository.Whole:
		x.refuse(field, "must be 0 to %d hundredths of a percent", repository.Whole)
	default:
		*into = uint64(*v)
	}
}

func variantToProto(v *repository.Variant, s *waystationv1.GroupSettings) {
	if v.Name == "" {
		return
	}
	s.Variant, s.VariantShare, s.VariantMaxFailures = new(v.Name), new(uint32(v.Share)), new(uint32(v.MaxFailures))
	if s.VariantStopped = v.Stopped; v.MatchName != "" {
		s.VariantMatch = new(v.MatchName + "=" + v.MatchValue)
	}
}

// stopVariant has the group's variant get nothing any more, unless somebody has changed
// it since that run began.
func (g *groupRegistry) stopVariant(ctx context.Context, name string, run uint64, why string) error {
	for {
		record, ok := g.store.View().Group(name)
		if !ok {
			return nil // deleted, and its variant with it
		}
		cfg, err := decodeGroup(record)
		if err != nil || cfg.Variant.Run != run || cfg.Variant.Stopped != "" {
			return err
		}
		cfg.Variant.Stopped = fmt.Sprintf("%s, %s", why, time.Now().UTC().Format(time.RFC3339))
		if _, err = g.save(ctx, name, record.Version, &cfg); !errors.Is(err, meta.ErrGroupChanged) {
			return err
		}
		select { // this node hears of it in a moment
		case <-time.After(commandRetryDelay):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
