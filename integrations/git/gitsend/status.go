package gitsend

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// UnsentRef is a ref with updates that have not reached the outbox.
type UnsentRef struct {
	Ref string `json:"ref"`
	// Old is the ref's last sent value. If none was sent, Old is the value at installation. In Old and New, all zeros means that the ref is missing.
	Old string `json:"old"`
	New string `json:"new"`
	// Held is true if the updates wait for a backfill.
	Held bool `json:"held,omitempty"`
}

// Unsent returns the refs whose updates [Sender.Sync] would send or hold back, sorted by name. It changes nothing.
func (r *Repository) Unsent(ctx context.Context, s *Settings) ([]UnsentRef, error) {
	l := &ledger{dir: r.StateDir()}
	current, err := r.refs(ctx, s.prefixes())
	if err = cmp.Or(err, l.peek()); err != nil {
		return []UnsentRef{}, err
	}
	newest := map[string]string{}
	for _, u := range l.queue {
		newest[u.ref] = u.id
	}
	for _, changed := range l.differences(current, s.prefixes(), r.isDamaged) {
		if !sameID(changed.id, l.refs[changed.name].tip) {
			newest[changed.name] = changed.id
		}
	}
	unsent, backfilling := []UnsentRef{}, l.isBackfilling()
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		state, id := l.refs[name], newest[name]
		unsent = append(unsent, UnsentRef{printable(name, maxRefBytes), cmp.Or(state.sent, state.had, zeroLike(id)), id, state.isHeld(backfilling)})
	}
	return unsent, nil
}

// AwaitFetch waits, for a minute at most, while a hook's background shell stores the updates of a fetch: see waystation_watch_fetch in hook.sh.
func AwaitFetch(ctx context.Context, gitDir string) {
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	for {
		mark := strings.Split(strings.TrimSpace(textOf(filepath.Join(stateDirOf(gitDir), "fetch"))), " ")
		if len(mark) != 3 || textOf("/proc/"+mark[2]+"/cmdline") == "" || !cadence.Sleep(ctx, 25*time.Millisecond) {
			return
		}
	}
}

// Missed returns the refs with updates that have not reached the outbox. It first calls [AwaitFetch], and waits about a second for running hooks.
func (r *Repository) Missed(ctx context.Context, s *Settings) ([]UnsentRef, error) {
	AwaitFetch(ctx, r.GitDir)
	missed, err := r.Unsent(ctx, s)
	for pause := 250 * time.Millisecond; err == nil && len(missed) > 0 && pause < time.Second; pause *= 3 {
		old := map[string]string{}
		for _, u := range missed {
			old[u.Ref] = u.Old
		}
		if err = cadence.Wait(ctx, pause); err == nil {
			missed, err = r.Unsent(ctx, s)
		}
		missed = slices.DeleteFunc(missed, func(u UnsentRef) bool { return u.Old != old[u.Ref] && !u.Held })
	}
	return missed, err
}

// HookStatus reports whether a working hook exists for one kind of update, such as pushes.
type HookStatus struct {
	Updates string `json:"updates"` // "pushes", "fetches", or "commits in" a worktree
	Live    bool   `json:"live"`
	Path    string `json:"path"` // the hook that is responsible for these updates
}

// Hooks inspects the hooks that Git would run now, without running them. Each returned problem is a sentence that includes a remedy.
func (r *Repository) Hooks(ctx context.Context, s *Settings) (hooks []HookStatus, problems []string) {
	hooks, problems = []HookStatus{}, []string{}
	places, err := r.hookPlaces(ctx)
	for _, err := range []error{err, s.Validate(), r.CheckOwner(s), checkProgram(s.Program)} {
		if err != nil {
			problems = append(problems, err.Error())
		}
	}
	usable, configured := len(problems) == 0, r.runsConfiguredHook(ctx)
	check := func(updates string, p hookPlace, names ...string) {
		path, fault := p.liveHook(names)
		if fault != "" && configured && p.dir != "/dev/null" {
			path, fault = filepath.Join(r.StateDir(), configuredFile), ""
		}
		if hooks = append(hooks, HookStatus{updates, usable && fault == "", path}); fault != "" && p.isBelowGitFile() {
			problems = append(problems, r.gitFileProblem(p))
		} else if fault != "" {
			problems = append(problems, fmt.Sprintf("%s are not sent, because %s %s: run `%s`", updates, path, fault, r.Command("install")))
		}
	}
	for _, p := range places {
		if p.worktree != "" {
			check("commits in "+p.worktree, p, referenceTransaction)
			continue
		}
		check("pushes", p, PostReceive, referenceTransaction)
		if remotes, _ := r.git(ctx, "config", "--get-regexp", `^remote\..*\.fetch$`); remotes != "" && len(places) == 1 { // the command fails without remotes
			check("fetches", p, referenceTransaction)
		}
	}
	return hooks, problems
}

// liveHook returns the path of the first working hook. If no hook works, it returns the first hook's path and the reason why it fails.
func (p hookPlace) liveHook(names []string) (path, fault string) {
	i := max(0, slices.IndexFunc(names, func(name string) bool { return p.faultOf(name) == "" }))
	return filepath.Join(p.dir, names[i]), p.faultOf(names[i])
}

func (p hookPlace) faultOf(name string) string {
	path := filepath.Join(p.dir, name)
	text := textOf(path)
	_, cannotRun := exec.LookPath(path)
	switch {
	case !exists(path) && !exists(hookDir(p.dir).second()):
		return "is missing (the worktree may be new, or another program may have changed core.hooksPath)"
	case !exists(path):
		return "is missing"
	case !strings.Contains(text, blockBegin) && !strings.Contains(text, "git hook "+name):
		return "is the hook of another program"
	case cannotRun != nil && runtime.GOOS != "windows":
		return "is not executable"
	case strings.HasPrefix(text, "#!/bin/sh\r"):
		return "has Windows line ends"
	case p.worktree == "" && name == referenceTransaction && strings.Contains(text, blockBegin+" 1:"):
		return "is from an earlier version"
	}
	return ""
}
