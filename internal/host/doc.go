// Package host has a server process's functions that depend on the operating system. Two of them only save CPU time: slack_linux.go
// reduces wake-ups, and pages_linux.go asks for large memory pages. Other functions read the process's CPU time and file limit, a disk's
// free space (disk_linux.go), and resource limits and usage (system.go, cgroup.go). The package can also re-execute the program, handle
// SIGHUP (hangup.go), and recognise a terminal.
package host
