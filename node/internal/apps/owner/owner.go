// Package owner switches a root process to the owner of a folder. New files then belong to the owner, and the command fails on
// files that the owner cannot read. Staying root and calling chown afterwards would not detect such unreadable files.
package owner

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
)

// Become permanently switches the process to the owner of path. The process also gets that user's groups and home
// folder. Become acts only if the process runs as root and the path belongs to another user.
func Become(path string) (changed bool, _ error) {
	uid, gid, _ := stat(path)
	if uid <= 0 || os.Geteuid() != 0 {
		return false, nil
	}
	home, groups := "/", []int{gid} // in a container, the owner may have no account
	if account, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		ids, _ := account.GroupIds() // after an error, only the primary group is used
		home, groups = account.HomeDir, nil
		for _, text := range append([]string{account.Gid}, ids...) {
			if id, err := strconv.Atoi(text); err == nil {
				groups = append(groups, id)
			}
		}
	}
	if err := setIDs(uid, groups); err != nil {
		return false, fmt.Errorf("act as %s, who owns %s: %w: run the command as that user", Name(path), path, err)
	}
	for _, name := range []string{"XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"} {
		_ = os.Unsetenv(name) // cannot fail for a valid name
	}
	return true, os.Setenv("HOME", home)
}

// Name returns the user name of a file's owner, or the numeric user id if the name is unknown.
func Name(path string) string {
	uid, _, _ := stat(path)
	if account, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return account.Username
	}
	return strconv.Itoa(uid)
}

// LocksOut reports whether the owner of the second folder is locked out of dir: another user owns dir, and has not shared write access.
func LocksOut(dir, model string) bool {
	uid, gid, mode := stat(dir)
	wantUID, wantGID, _ := stat(model)
	shared := mode&0o002 != 0 || mode&0o020 != 0 && (gid == wantGID || mode&os.ModeSetgid != 0)
	return uid >= 0 && wantUID > 0 && uid != wantUID && !shared
}

// SharesOnlyByGroup reports whether dir is setgid and group-writable, and belongs either to root or to a user other than the current user.
func SharesOnlyByGroup(dir string) bool {
	uid, _, mode := stat(dir)
	return mode&os.ModeSetgid != 0 && mode&0o020 != 0 && (uid == 0 || uid != os.Geteuid())
}
