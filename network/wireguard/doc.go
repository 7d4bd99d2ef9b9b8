// Package wireguard carries the traffic of encrypted networks between nodes: one WireGuard
// device per node, with a peer for each key of each other node. It uses the kernel's device
// if there is one, and otherwise a tun device that a process of this same program serves.
// Like a kernel device, that process outlives the daemon that started it.
//
// Package underlay uses the same keys, and the same kinds of tun device and socket.
//
// An address inside belongs to a key, not to a node: see Address.
package wireguard
