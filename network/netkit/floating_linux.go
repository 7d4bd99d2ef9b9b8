package netkit

import (
	"time"

	"github.com/vishvananda/netlink"
)

// FloatingLifetime is how long the kernel keeps a floating IP if the daemon does not renew it.
const FloatingLifetime = 12 * time.Second

// Floating reports whether an interface address is one of the cluster's floating IPs. Only shoal configures
// addresses in this way: a /32 or /128 that expires within seconds and that the host does not use as the
// source of its own connections.
func Floating(a netlink.Addr) bool {
	ones, bits := a.Mask.Size()
	return ones == bits && a.PreferedLft == 0 && a.ValidLft <= int(FloatingLifetime/time.Second)
}
