package config

import (
	"bufio"
	"bytes"
	"os"
	"strconv"
	"strings"
)

// fallbackMemory is taken where neither a limit nor the machine's memory is known.
const fallbackMemory = 2 * GiB

// maxDefaultMemory bounds what a node without any limit plans with: beyond it caches
// bring nothing that the file system's own would not.
const maxDefaultMemory = 4 * GiB

// Memory is how much memory the node may plan with: --memory-limit, else
// GOMEMLIMIT, else nine tenths of the smallest limit of its cgroups, else a quarter of the
// machine. bound says whether it is somebody's limit, or only a plan.
func (c *Config) Memory(getenv func(string) (string, bool)) (plan Bytes, bound bool) {
	if c.MemoryLimit > 0 {
		return c.MemoryLimit, true
	}
	// The runtime has read the variable already; asking it would also find what an
	// earlier node in this process has set.
	if text, ok := getenv("GOMEMLIMIT"); ok {
		if n, err := ParseBytes(text); err == nil && n > 0 { // "off" is none
			return n, true
		}
	}
	if n, ok := cgroupLimit("/"); ok {
		return min(n/10*9, maxDefaultMemory), true
	}
	if n, ok := machineMemory("/proc/meminfo"); ok {
		return min(max(n/4, 256*MiB), maxDefaultMemory), false
	}
	return fallbackMemory, false
}

func machineMemory(path string) (Bytes, bool) {
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, false
	}
	lines := bufio.NewScanner(bytes.NewReader(data))
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) == 3 && fields[0] == "MemTotal:" {
			n, err := strconv.ParseInt(fields[1], 10, 64)
			return Bytes(n) * KiB, err == nil
		}
	}
	return 0, false
}
