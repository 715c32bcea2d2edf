package drive

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// cleanupTimeout bounds how long a run waits at its end for a target that does not answer.
const cleanupTimeout = 5 * time.Second

// deleteGroup deletes the run's group from a target, also when the run was interrupted: packets that come
// later would be kept for it. It returns what is to be told. The workers have ended before.
func (r *testRun) deleteGroup(ctx context.Context) []string {
	if r.cfg.Fleet != nil || !r.o.Work {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	err := r.raw.deleteGroup(ctx, r.names.group)
	if err == nil {
		return nil
	}
	return []string{fmt.Sprintf("left on the target: the group %s, for which packets are kept (%v); delete it: waystation group delete %s --yes --addr %s",
		r.names.group, err, r.names.group, strings.ReplaceAll(r.cfg.Targets, " ", ""))}
}
