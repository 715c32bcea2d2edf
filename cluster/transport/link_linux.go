package transport

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const hasTCPInfo = true

// readTCPInfo reads the socket option TCP_INFO. It does not wait for a Read or Write in progress.
func readTCPInfo(c net.Conn) (info tcpInfo, ok bool) {
	withSocket(c, func(fd uintptr) {
		if x, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info, ok = tcpInfo{time.Duration(x.Rtt) * time.Microsecond, x.Data_segs_out, x.Total_retrans}, true
		}
	})
	return info, ok
}

// limitUnsent limits the unsent bytes in the socket, so that a write blocks at the limit. Bytes in flight do not count.
// Without the limit, megabytes would queue in the socket, where the replicas cannot take turns.
func limitUnsent(c net.Conn, bytes int) {
	withSocket(c, func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) // ignore errors, because the limit is only an optimisation
	})
}

// withSocket passes c's file descriptor to the callback, unless c is closed or has no socket.
func withSocket(c net.Conn, use func(fd uintptr)) {
	if socket, ok := withoutTLS(c).(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(use)
		}
	}
}
