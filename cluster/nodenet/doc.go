// Package nodenet keeps a node in the WireGuard network between nodes, of which package underlay has
// the device. It tells the device the peers and keeps them on disk (view.go, network.go), gives it TLS
// connections where UDP is blocked (carry.go), and connects to managers outside that network, for machines
// that are not in it yet or any more (forward.go, register.go).
//
// cluster/membership/DESIGN.md explains why.
package nodenet
