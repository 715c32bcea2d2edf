package config

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// cgroupLimit returns the smallest memory limit of this process's cgroups and their ancestors. An
// ancestor's limit applies too, such as a Kubernetes pod's for its containers or a systemd slice's
// for its services. root is "/" outside of tests.
func cgroupLimit(root string) (limit Bytes, ok bool) {
	base := strings.TrimSuffix(root, "/") + "/sys/fs/cgroup"
	v1Path, v2Path := processCgroups(strings.TrimSuffix(root, "/") + "/proc/self/cgroup")
	for _, n := range append(cgroupV1Limits(base+"/memory", v1Path), cgroupV2Limits(base, v2Path)...) {
		// Without a limit, version 1 reports a number near 2⁶³ and version 2 reports "max".
		if n > 0 && n < 1<<60 && (!ok || n < limit) {
			limit, ok = n, true
		}
	}
	return limit, ok
}

// processCgroups reads this process's two cgroup paths: v1Path for the memory controller of cgroup
// v1, and v2Path for cgroup v2. Each path is relative to its mount point.
func processCgroups(file string) (v1Path, v2Path string) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", ""
	}
	for line := range strings.Lines(string(data)) {
		// hierarchy:controllers:path, with no controllers in version 2
		part := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(part) < 3:
		case part[0] == "0" && part[1] == "":
			v2Path = part[2]
		case slices.Contains(strings.Split(part[1], ","), "memory"):
			v1Path = part[2]
		}
	}
	return v1Path, v2Path
}

// cgroupAncestors returns the folder of the cgroup own and those of its ancestors, up to the mount
// point base. In a container, only base may exist: base can be the container's cgroup while own is
// its path on the host.
func cgroupAncestors(base, own string) (folders []string) {
	for at := path.Clean("/" + own); at != "/"; at = path.Dir(at) {
		folders = append(folders, base+at)
	}
	return append(folders, base)
}

// cgroupV2Limits reads the limits of cgroup v2. Processes are killed above memory.max, and
// throttled above memory.high.
func cgroupV2Limits(base, own string) (limits []Bytes) {
	for _, dir := range cgroupAncestors(base, own) {
		limits = append(limits, readLimit(dir+"/memory.max"), readLimit(dir+"/memory.high"))
	}
	return limits
}

// cgroupV1Limits reads version 1's limits. It prefers the kernel's hierarchical limit, which
// includes ancestors that a container cannot see.
func cgroupV1Limits(base, own string) (limits []Bytes) {
	for _, dir := range cgroupAncestors(base, own) {
		stat, err := os.ReadFile(dir + "/memory.stat")
		if err != nil {
			limits = append(limits, readLimit(dir+"/memory.limit_in_bytes"))
			continue
		}
		for line := range strings.Lines(string(stat)) {
			if text, ok := strings.CutPrefix(line, "hierarchical_memory_limit "); ok {
				return append(limits, parseLimit(text))
			}
		}
	}
	return limits
}

func readLimit(file string) Bytes {
	data, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	return parseLimit(string(data))
}

// parseLimit returns 0 for "max".
func parseLimit(text string) Bytes {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return 0
	}
	return Bytes(n)
}
