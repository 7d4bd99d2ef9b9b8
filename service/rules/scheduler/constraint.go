package scheduler

import (
	"iter"
	"net/netip"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Constraint is one placement constraint, such as node.role == manager.
type Constraint struct {
	Field string // the field as the user wrote it, such as node.labels.zone
	Not   bool   // the operator is != instead of ==
	Value string
}

// constraintForm is Swarm's constraint syntax: a field, == or !=, and a value.
var constraintForm = lazyregexp.New(`^\s*([a-zA-Z_][a-zA-Z0-9_.\-/]*)\s*(==|!=)\s*(.*\S)\s*$`)

// ParseConstraint parses a constraint and checks that its field exists.
func ParseConstraint(s string) (Constraint, error) {
	m := constraintForm().FindStringSubmatch(s)
	if m == nil {
		return bad("constraint %q is not of the form field==value or field!=value", s)
	}
	c := Constraint{Field: m[1], Not: m[2] == "!=", Value: m[3]}
	if !IsProperty(c.Field) {
		return bad("constraint %q: nodes have no field %s", s, c.Field)
	}
	return c, nil
}

func bad(format string, args ...any) (Constraint, error) {
	return Constraint{}, badinput.Errorf(format, args...)
}

// ParseConstraints parses all constraints of a placement.
func ParseConstraints(all []string) ([]Constraint, error) {
	var out []Constraint
	for _, s := range all {
		c, err := ParseConstraint(s)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}

// String returns the constraint in Docker's format.
func (c Constraint) String() string {
	if c.Not {
		return c.Field + "!=" + c.Value
	}
	return c.Field + "==" + c.Value
}

// Allows reports whether a node meets the constraint. As in Swarm, field names and values are
// case-insensitive, but label keys are case-sensitive.
func (c Constraint) Allows(n *api.Node) bool {
	var equal bool
	switch has := property(n, c.Field); strings.ToLower(c.Field) {
	case "node.id":
		equal = c.Value == has
	case "node.ip":
		// In a WireGuard network, a node has an address inside that network, and the address of its machine.
		equal = sameAddress(c.Value, has) || sameAddress(c.Value, n.MachineAddr())
	case "node.platform.arch":
		equal = strings.EqualFold(arch(c.Value), has)
	default:
		equal = strings.EqualFold(c.Value, has)
	}
	return equal != c.Not || n.StandsIn() && !strings.HasPrefix(strings.ToLower(c.Field), "node.platform.")
}

// Allow reports whether a node meets all constraints.
func Allow(all []Constraint, n *api.Node) bool {
	for _, c := range all {
		if !c.Allows(n) {
			return false
		}
	}
	return true
}

// Unmet returns the constraints that no node meets. If each constraint is met by some node, but no single
// node meets all of them, it returns all constraints.
func Unmet(all []Constraint, nodes iter.Seq[*api.Node]) (unmet []Constraint) {
	met := make([]bool, len(all))
	for n := range nodes {
		whole := true
		for i, c := range all {
			if c.Allows(n) {
				met[i] = true
			} else {
				whole = false
			}
		}
		if whole {
			return nil
		}
	}
	for i, c := range all {
		if !met[i] {
			unmet = append(unmet, c)
		}
	}
	if unmet == nil {
		return all
	}
	return unmet
}

// IsProperty reports whether a descriptor names a property of nodes: node.id, or a
// label such as node.labels.zone or engine.labels.zone.
func IsProperty(descriptor string) bool {
	switch strings.ToLower(descriptor) {
	case "node.id", "node.hostname", "node.ip", "node.role", "node.platform.os", "node.platform.arch":
		return true
	default:
		return api.IsNodeLabel(descriptor)
	}
}

// property returns the value of a node's property or label, or "" if the node does not have that label.
func property(n *api.Node, descriptor string) string {
	switch strings.ToLower(descriptor) {
	case "node.id":
		return n.ID
	case "node.hostname":
		return n.Description.Hostname
	case "node.ip":
		return n.Status.Addr
	case "node.role":
		return string(n.Role)
	case "node.platform.os":
		return n.Description.Platform.OS
	case "node.platform.arch":
		return arch(n.Description.Platform.Architecture)
	}
	return n.Label(descriptor)
}

// arch converts the kernel's architecture names to the names that images use, such as x86_64 to amd64.
func arch(s string) string {
	switch strings.ToLower(s) {
	case "x86_64":
		return "amd64"
	case "aarch64":
		return "arm64"
	case "i386", "i686":
		return "386"
	case "armv7l", "armv6l":
		return "arm"
	}
	return s
}

// sameAddress reports whether a node's IP address equals the given IP address or is within the given CIDR.
func sameAddress(want, have string) bool {
	a, err := netip.ParseAddr(have)
	if err != nil {
		return false
	}
	if p, err := netip.ParsePrefix(want); err == nil {
		return p.Contains(a)
	}
	w, err := netip.ParseAddr(want)
	return err == nil && w == a
}
