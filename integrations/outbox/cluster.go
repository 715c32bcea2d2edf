package outbox

import (
	"os"
	"strings"
)

// A sending process ends after a few idle seconds, and cannot print. So the folder keeps the id of its cluster, and the last warning
// about another cluster. Errors are ignored, because a full disk must not stop the sending.

// Cluster returns the id of the cluster that was last used at the given value of Destination.Addr, or "".
func (o *Outbox) Cluster(addr string) string {
	text, _ := os.ReadFile(o.path(clusterFile))
	if id, at, _ := strings.Cut(strings.TrimSpace(string(text)), " "); at == addr {
		return id
	}
	return ""
}

// NoteCluster records the id of the cluster that is used at addr. An empty id is ignored.
func (o *Outbox) NoteCluster(addr, id string) {
	if id != "" && id != o.Cluster(addr) {
		_ = o.replace(o.path(clusterFile), []byte(id+" "+addr+"\n"), o.permissions(0o6), false)
	}
}

// NoteWarning records a warning about another cluster, for Status.
func (o *Outbox) NoteWarning(text string) {
	_ = o.replace(o.path(warningFile), []byte(text+"\n"), o.permissions(0o6), false)
}
