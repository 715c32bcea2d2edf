package outbox

import (
	"cmp"
	"encoding/json"
	"os"
	"strings"
	"time"
)

// Status describes an outbox's packets and the reasons why they are unsent. Its JSON form is the output of `outbox`.
type Status struct {
	Dir       string `json:"dir"`
	Addr      string `json:"addr"`
	Namespace string `json:"namespace"`
	// Waiting is the number of waiting packets, and WaitingBytes is the total size of their files.
	Waiting      int64 `json:"waiting"`
	WaitingBytes int64 `json:"waiting_bytes"`
	MaxPackets   int64 `json:"max_packets"`
	MaxBytes     int64 `json:"max_bytes"`
	// Sending is true while a process has the sender's lock.
	Sending bool `json:"sending"`
	// Problem is the last attempt's error if that error blocks all packets. Unreachable is set if no node has answered.
	Problem     string `json:"problem,omitempty"`
	Unreachable bool   `json:"unreachable,omitempty"`
	// LastFailure is the last error of a sender that cannot print errors, such as an agent's hook. It may be nil.
	LastFailure *Failure `json:"last_failure,omitempty"`
	// LastWarning reports a change of cluster, or an address of another cluster. It may be nil.
	LastWarning *Failure `json:"last_warning,omitempty"`
	// Repos lists the repositories that have waiting packets. SetAside lists the refused packets. Both lists start with the oldest entry.
	Repos    []*RepoStatus `json:"repos"`
	SetAside []AsidePacket `json:"set_aside"`
}

// RepoStatus describes the waiting packets of one repository.
type RepoStatus struct {
	Repo    string    `json:"repo_id"`
	Waiting int64     `json:"waiting"`
	Oldest  time.Time `json:"oldest"`
	// Reason is the last refusal that concerns only this repository.
	Reason string `json:"reason,omitempty"`
}

// AsidePacket is a packet that was set aside.
type AsidePacket struct {
	Number int64     `json:"number"`
	Repo   string    `json:"repo_id"`
	Stored time.Time `json:"stored"`
	Reason string    `json:"reason"`
}

// AwaitsAccess reports whether a sending process keeps trying the packet.
func (p AsidePacket) AwaitsAccess() bool { return strings.HasPrefix(p.Reason, noAccessPrefix) }

// report is the file in which the sending process says why packets wait.
type report struct {
	Problem     string            `json:"problem,omitempty"`
	Unreachable bool              `json:"unreachable,omitempty"`
	Repos       map[string]string `json:"repos,omitempty"`
}

// Status returns the outbox's current state. It reads the start of every packet's file, but does not block storing or sending.
func (o *Outbox) Status() (*Status, error) {
	waiting, aside, err := o.listAll()
	if err != nil {
		return nil, err
	}
	s := &Status{
		Dir: o.Dir, Addr: o.Settings.Addr, Namespace: o.Settings.NamespaceToSend(), MaxPackets: o.Settings.MaxPackets, MaxBytes: o.Settings.MaxBytes,
		LastFailure: o.LastFailure(), LastWarning: readFailure(o.path(warningFile)), Repos: []*RepoStatus{}, SetAside: []AsidePacket{},
	}
	o.describeWaiting(s, waiting)
	for _, e := range aside {
		path := o.packetPath(asideDir, e.number)
		reason, _ := os.ReadFile(path + reasonSuffix) // the file may be missing, for example if the disk was full
		s.SetAside = append(s.SetAside, AsidePacket{e.number, peekRepo(path), e.stored, cmp.Or(strings.TrimSpace(string(reason)), "unknown")})
	}
	s.Sending, err = o.sending()
	return s, err
}

func (o *Outbox) describeWaiting(s *Status, waiting []entry) {
	var last report
	if data, err := os.ReadFile(o.path(reportFile)); err == nil {
		_ = json.Unmarshal(data, &last) // the file is not synced, and may be empty after a power failure
	}
	repos := make(map[string]*RepoStatus)
	for _, e := range waiting {
		name := peekRepo(o.packetPath(waitingDir, e.number))
		if name == "" {
			if _, found, _ := o.stat(waitingDir, e.number); !found { // the packet was removed after the listing
				continue
			}
		}
		if repos[name] == nil {
			repos[name] = &RepoStatus{Repo: name, Oldest: e.stored, Reason: last.Repos[name]}
			s.Repos = append(s.Repos, repos[name])
		}
		repos[name].Waiting++
		s.Waiting, s.WaitingBytes = s.Waiting+1, s.WaitingBytes+e.size
	}
	if s.Waiting > 0 {
		s.Problem, s.Unreachable = last.Problem, last.Unreachable
	}
}
