// Package netkit contains code that the overlay network and the routing mesh share: interface names, the
// containers' gateway address, and kernel operations that are easy to get subtly wrong (reconciling nftables
// tables, retrying netlink dumps, and setting sysctls). The package knows nothing about services.
package netkit
