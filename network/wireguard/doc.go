// Package wireguard carries the traffic of encrypted networks between nodes. Each node has one WireGuard
// device, with a peer for each key of each other node. The package uses kernel WireGuard if it is available.
// Otherwise it uses a tun device that a separate process of this program runs. Like a kernel device, that
// process keeps running when the daemon that started it exits.
//
// Package underlay uses the same keys, and the same tun device and UDP socket implementations.
//
// An IP address inside the tunnel belongs to a key, not to a node; see Address.
package wireguard
