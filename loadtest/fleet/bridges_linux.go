package fleet

import (
	"fmt"
	"net"
	"os"

	"github.com/waystation/waystation/loadtest/link"
)

// Each site's nodes are connected to one Linux bridge. This process has its address on the bridge of the senders'
// site. With several sites, each bridge also has a tap device, and this process forwards Ethernet frames between the
// taps over simulated links. Traffic within a site stays in the kernel.

// direction is the traffic from one node to another.
type direction struct{ from, to int }

func bridgeOf(site int) string { return fmt.Sprintf("site%d", site) }

// checkTaps returns ErrNoNamespace if this user cannot connect the namespaces of several sites.
func checkTaps() error {
	file, err := os.OpenFile(link.TapDevice, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("%w with links: %w", ErrNoNamespace, err)
	}
	return file.Close()
}

func (n *namespaceNetwork) makeBridges() error {
	lines := []string{"link set lo up"}
	for site := range max(1, len(n.geography.Names)) {
		lines = append(lines, "link add "+bridgeOf(site)+" type bridge", "link set "+bridgeOf(site)+" up")
	}
	home := n.deviceOf(senders)
	lines = append(lines, "link set "+home+" address "+macOf(senders), "addr add "+ipOf(senders)+"/24 dev "+home)
	return runIP(nil, append(lines, n.allNeighbours(senders)...)...)
}

// tapQueue is the maximum number of frames that can wait in a tap device while this process is busy.
const tapQueue = 10_000

func (n *namespaceNetwork) connectSites() error {
	for site := range n.geography.Names {
		name := fmt.Sprintf("tap%d", site)
		tap, err := link.OpenTap(name, !n.geography.Lossy())
		if err != nil {
			return err
		}
		n.taps = append(n.taps, tap)
		if err := runIP(nil, fmt.Sprintf("link set %s master %s txqueuelen %d up", name, bridgeOf(site), tapQueue)); err != nil {
			return err
		}
	}
	for _, tap := range n.taps {
		n.forwarding.Go(func() { tap.Forward(n.route) })
	}
	return nil
}

// route returns the line and the destination tap for a frame. It returns nil for frames that must be dropped, such as
// broadcasts and frames for unknown addresses.
func (n *namespaceNetwork) route(from, to net.HardwareAddr) (*link.Line, *link.Tap) {
	source, ok1 := nodeWithMAC(from)
	target, ok2 := nodeWithMAC(to)
	w := direction{source, target}
	if !ok1 || !ok2 || !n.gate.isOpen(w) {
		return nil, nil
	}
	return n.geography.Mesh.Line(n.geography.siteOf(source), n.geography.siteOf(target)), n.taps[n.geography.siteOf(target)]
}

// nodeWithMAC is the inverse of macOf.
func nodeWithMAC(mac net.HardwareAddr) (node int, ok bool) {
	node = int(mac[5]) - 1
	return node, string(mac[:5]) == "\x02\x77\x00\x00\x00" && node >= 0 && node <= senders
}
