package cluster

import (
	"log/slog"
	"testing"
)

func TestRaftsRoutineLinesAreDebugLines(t *testing.T) {
	withRig(t, func(r *engineRig) {
		log := r.logAt(slog.LevelDebug)
		l := raftLogger{r.cfg.Logger}
		for _, c := range []struct {
			print  func(...any)
			printf func(string, ...any)
			level  string
		}{{l.Debug, l.Debugf, "DEBUG"}, {l.Info, l.Infof, "DEBUG"}, {l.Warning, l.Warningf, "WARN"}, {l.Error, l.Errorf, "ERROR"}} {
			c.print("a", 1)
			r.equal("plain", log(), "level="+c.level+" msg=raft says=a1")
			c.printf("b%x", 255)
			r.equal("formatted", log(), "level="+c.level+" msg=raft says=bff")
		}
	})
}
