package admin

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// prepareResume changes cfg so that saving cfg ends the group's hold, and returns the effects for the response. It
// returns nil unless s resumes the group. It does not raise the feature level, because a raise cannot be undone.
func (a *Admin) prepareResume(ctx context.Context, cfg *repository.GroupConfig, s *waystationv1.GroupSettings) (*waystationv1.Resumed, error) {
	if s == nil || s.Paused == nil || s.GetPaused() {
		return nil, nil
	}
	held, untilMs := a.groupControl.Hold(ctx, cfg.ID)
	if a.Meta.View().Cluster.FeatureLevel >= meta.FeatureCombined {
		cfg.Resumes++ // count the resume even if no hold was found, because a partition may not have answered
		return &waystationv1.Resumed{PauseEnded: cfg.Paused, HoldEnded: held}, a.requireLevel(ctx, meta.FeatureCombined, "ending a hold")
	}
	if untilMs != 0 && !cfg.Paused && proto.Equal(s, &waystationv1.GroupSettings{Paused: s.Paused}) { // the request only asks to end the hold
		return nil, refuse.Invalid("", "the group stays held until "+time.UnixMilli(untilMs).UTC().Format(time.RFC3339)+
			", because ending a hold needs feature level 13: update all nodes, run `waystation upgrade --yes`, and resume it again")
	}
	return &waystationv1.Resumed{PauseEnded: cfg.Paused, HeldUntil: wire.TimestampOf(untilMs)}, nil
}
