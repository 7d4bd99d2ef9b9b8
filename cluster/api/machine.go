package api

import "time"

// Machine identifies the host that runs a node. All fields are hashes, and empty if they are unknown.
type Machine struct {
	// Boot changes each time the host boots.
	Boot string `json:",omitempty"`
	// Hardware stays the same across reboots, and is different in a clone of a virtual machine.
	Hardware string `json:",omitempty"`
}

// Duplicate is a second machine, such as a cloned virtual machine, that was refused because it has the same
// identity as an existing node.
type Duplicate struct {
	Addr  string    // IP address of the refused machine
	Since time.Time // Since is when the machine was first refused.
}
