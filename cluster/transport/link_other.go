//go:build !linux

package transport

import "net"

const hasTCPInfo = false

func readTCPInfo(net.Conn) (tcpInfo, bool) { return tcpInfo{}, false }

func limitUnsent(net.Conn, int) {}
