// Package nodenet keeps a node connected to the WireGuard network between nodes. The WireGuard device itself
// is in package underlay. Package nodenet configures the device's peers and saves them to disk (view.go,
// network.go), and provides the device with TLS connections where UDP is blocked (carry.go). It also connects
// to managers outside the WireGuard network, for machines that have not joined that network yet or have lost
// their connection to it (forward.go, register.go).
//
// internal/membership/DESIGN.md explains the design.
package nodenet
