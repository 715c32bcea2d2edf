package edge

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tcpStateOf returns the socket's TCP statistics, or the zero value if the socket is closed.
func tcpStateOf(socket syscall.Conn) (s tcpState) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return s
	}
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			s = tcpState{
				unacknowledged: info.Unacked > 0, unansweredProbes: int(info.Probes),
				sinceSent: time.Duration(info.Last_data_sent) * time.Millisecond, sinceAck: time.Duration(info.Last_ack_recv) * time.Millisecond,
			}
		}
	})
	return s
}
