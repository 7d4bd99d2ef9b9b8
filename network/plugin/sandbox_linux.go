package plugin

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// inContainer calls f in the network namespace of an endpoint's container, with the container's side of the veth pair.
// It does nothing if the engine has not brought up that interface yet, or if the container has exited.
func inContainer(id string, e Endpoint, f func(netlink.Link) error) error {
	name := netkit.HostIface(id)
	host, err := netlink.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) || linkExists(netkit.PeerIface(id)) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find interface %s: %w", name, err)
	}
	ns, err := netns.GetFromPath(e.Sandbox)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open the container's network namespace: %w", err)
	}
	defer func() { _ = ns.Close() }()
	return netkit.OnOwnThread(func() error {
		if err := netns.Set(ns); err != nil {
			return fmt.Errorf("enter the container's network namespace %s: %w", e.Sandbox, err)
		}
		link, err := netlink.LinkByIndex(host.Attrs().ParentIndex)
		if err != nil {
			return fmt.Errorf("find the container's side of %s: %w", name, err)
		}
		attrs := link.Attrs()
		if mac, err := net.ParseMAC(e.MAC); err != nil || !bytes.Equal(mac, attrs.HardwareAddr) {
			return fmt.Errorf("the container's side of %s is missing: interface %s has MAC address %s, not %s",
				name, attrs.Name, attrs.HardwareAddr, e.MAC)
		}
		if attrs.Flags&net.FlagUp == 0 {
			return nil
		}
		return f(link)
	})
}
