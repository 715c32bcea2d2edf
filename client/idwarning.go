package client

import (
	"log/slog"
	"strings"
	"time"
)

// idWarningInterval is the least time between two of a client's warnings about a reused id.
const idWarningInterval = time.Minute

// WithoutIDWarning is for a program that checks [Receipt].ContentDiffers itself. Without it, the client logs
// a warning, at most once a minute, when a packet is dropped because its id was used for other content or another kind.
func WithoutIDWarning() Option { return func(c *config) { c.noIDWarning = true } }

// warnOfReusedID logs that a packet was lost to a reused id, if the receipt says so. The caller holds no lock.
func (c *Client) warnOfReusedID(r *Receipt) {
	if !r.ContentDiffers || c.cfg.noIDWarning || strings.HasPrefix(r.Withdrawn, "erased") { // an erased packet has no checksum to compare
		return
	}
	now, last := time.Now(), c.idWarnedAt.Load()
	if last != nil && now.Sub(*last) < idWarningInterval || !c.idWarnedAt.CompareAndSwap(last, &now) {
		return
	}
	c.cfg.visibleLogger().Warn("waystation: a packet was not stored, because its id was already used for other content or another kind. "+
		"An id counts for the whole repository: give each packet its own, for example by putting the kind into it. This is logged at most once a minute",
		slog.String("repo", r.RepoID), slog.String("id", r.PacketID))
}
