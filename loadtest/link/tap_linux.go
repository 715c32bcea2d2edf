package link

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// TapDevice is the file through which taps are made.
const TapDevice = "/dev/net/tun"

const (
	// offloadHeader is the size of struct virtio_net_hdr, which precedes each frame. This header is forwarded unchanged from one tap to
	// another, so that the kernel neither computes checksums nor splits TCP segments.
	offloadHeader  = 10
	ethernetHeader = 14
	macSize        = 6
	maxFrame       = offloadHeader + ethernetHeader + 1<<16
	// A frame of up to smallFrame bytes is copied. A larger one keeps the buffer that it was read into.
	smallFrame = 4 << 10
)

// Tap is a network device whose frames this process reads and writes.
type Tap struct {
	file    *os.File
	buffers sync.Pool
}

// OpenTap creates a tap device, which exists until Close. If batch is true, one frame holds up to 64 KiB of
// consecutive TCP packets. Batching is much cheaper, but dropping a frame then drops all its packets.
func OpenTap(name string, batch bool) (*Tap, error) {
	fd, err := unix.Open(TapDevice, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", TapDevice, err)
	}
	if err := attach(fd, name, batch); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("make tap %s: %w", name, err)
	}
	// Create the os.File last, because Go's poller accepts the descriptor only after it is attached to a device.
	return &Tap{file: os.NewFile(uintptr(fd), name), buffers: sync.Pool{New: func() any { return new([maxFrame]byte) }}}, nil
}

func attach(fd int, name string, batch bool) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return err
	}
	offloads := unix.TUN_F_CSUM
	if batch {
		offloads |= unix.TUN_F_TSO4
	}
	return unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, offloads)
}

// Forward reads frames until Close. The callback chooses each frame's line and destination tap. If it returns a nil
// line, the frame is dropped.
func (t *Tap) Forward(route func(from, to net.HardwareAddr) (*Line, *Tap)) {
	for {
		buffer := t.buffers.Get().(*[maxFrame]byte)
		n, err := t.file.Read(buffer[:])
		if err != nil {
			return
		}
		frame, addresses := buffer[:n], buffer[offloadHeader:]
		switch line, far := route(addresses[macSize:2*macSize], addresses[:macSize]); {
		case line == nil:
			t.buffers.Put(buffer)
		case n <= smallFrame:
			frame = bytes.Clone(frame)
			t.buffers.Put(buffer)
			line.Send(n-offloadHeader, func() { far.write(frame) })
		default:
			line.Send(n-offloadHeader, func() { far.write(frame); t.buffers.Put(buffer) })
		}
	}
}

// write passes a frame to the kernel. It ignores errors, because a link is allowed to lose frames.
func (t *Tap) write(frame []byte) { _, _ = t.file.Write(frame) }

// Close removes the device.
func (t *Tap) Close() error { return t.file.Close() }
