package host

import (
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"
)

// System reads limits and use of resources from Linux's /proc and /sys. Each method reads its files
// again. Where they are missing, as on other operating systems, its ok is false.
type System struct {
	// Root is the root of the file system.
	Root fs.FS
}

// ThisSystem returns the System on which this process runs.
func ThisSystem() System { return System{os.DirFS("/")} }

// Memory returns the limit at which this process runs out of memory, and how much of it is in use, in
// bytes. They are those of the cgroup with the smallest limit, or else of the machine. Caches that the
// kernel can reclaim do not count as used.
func (s System) Memory() (used, limit int64, ok bool) {
	machine := s.table("proc/meminfo") // in KiB
	total := machine["MemTotal"] << 10
	if l, limited := s.smallestMemoryLimit(); limited && (total == 0 || l.bytes < total) {
		return s.cgroupMemoryUsed(l), l.bytes, true
	}
	available, ok := machine["MemAvailable"]
	return total - available<<10, total, ok
}

// DiskIO returns the bytes that this process has read from storage and written to it. Reads from the page
// cache do not count.
func (s System) DiskIO() (read, written int64, ok bool) {
	io := s.table("proc/self/io")
	written, ok = io["write_bytes"]
	return io["read_bytes"], written, ok
}

// NetworkIO returns the bytes of all IPv4 and IPv6 packets of this process's network namespace. Unlike a sum
// over the interfaces, they do not fall when an interface is removed.
func (s System) NetworkIO() (received, sent int64, ok bool) {
	var names []string // a line of names precedes the line of their values
	for line := range strings.Lines(s.text("proc/self/net/netstat")) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || fields[0] != "IpExt:":
		case names == nil:
			names = fields
		default:
			v4, v6 := map[string]int64{}, s.table("proc/self/net/snmp6")
			for i := range min(len(names), len(fields)) {
				v4[names[i]] = parseNumber(fields[i])
			}
			return v4["InOctets"] + v6["Ip6InOctets"], v4["OutOctets"] + v6["Ip6OutOctets"], true
		}
	}
	return 0, 0, false
}

// ThreadWaits returns how long each thread of this process has been runnable without a core, by thread id.
// It is empty if that is unknown.
func (s System) ThreadWaits() map[string]time.Duration {
	threads, _ := fs.ReadDir(s.Root, "proc/self/task")
	waits := make(map[string]time.Duration, len(threads))
	for _, t := range threads {
		// nanoseconds on a core, nanoseconds in a run queue, time slices
		if fields := strings.Fields(s.text("proc/self/task/" + t.Name() + "/schedstat")); len(fields) >= 2 {
			waits[t.Name()] = time.Duration(parseNumber(fields[1]))
		}
	}
	return waits
}

// ProcessUse is the resource use of a process so far. Sizes are in bytes.
type ProcessUse struct {
	Resident, PeakResident int64
	// CPU is the user plus system time.
	CPU time.Duration
	// Written is the number of bytes written to storage. It is -1 if unknown, for example for another user's process.
	Written int64
}

// Process returns the resource use of a running process.
func (s System) Process(pid int) (use ProcessUse, ok bool) {
	const (
		userHertz    = 100    // the unit of times in /proc, on every architecture that Go runs on
		user, system = 11, 12 // the indexes of the CPU times in /proc/PID/stat, after the program's name
	)
	dir := "proc/" + strconv.Itoa(pid)
	kib, stat := s.table(dir+"/status"), s.text(dir+"/stat")
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // skip the program's name, which may contain spaces and parentheses
	if kib["VmHWM"] == 0 || len(fields) <= system {
		return use, false
	}
	written, known := s.table(dir + "/io")["write_bytes"]
	if !known {
		written = -1
	}
	cpu := time.Duration(parseNumber(fields[user])+parseNumber(fields[system])) * time.Second / userHertz
	return ProcessUse{Resident: kib["VmRSS"] << 10, PeakResident: kib["VmHWM"] << 10, CPU: cpu, Written: written}, true
}

// text returns a file's content, or "" if it cannot be read.
func (s System) text(file string) string {
	data, _ := fs.ReadFile(s.Root, file)
	return string(data)
}

// number returns the number that a file holds, or 0.
func (s System) number(file string) int64 { return parseNumber(s.text(file)) }

// table reads a file whose lines start with a name and a number. A colon after the name is dropped.
func (s System) table(file string) map[string]int64 {
	values := map[string]int64{}
	for line := range strings.Lines(s.text(file)) {
		if fields := strings.Fields(line); len(fields) >= 2 {
			values[strings.TrimSuffix(fields[0], ":")] = parseNumber(fields[1])
		}
	}
	return values
}
