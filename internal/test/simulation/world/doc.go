// Package world holds the hosts of one simulated cluster. Each host has a real daemon, a simulated Docker
// Engine, a disk of limited size, and a place in a simulated network. The package runs real shoal commands
// against the daemons, and lets checkers follow everything that happens. See ../DESIGN.md.
package world
