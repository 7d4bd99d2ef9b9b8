package doctor

import (
	"fmt"
	"strings"
)

// NameClash is a DNS name that services of several stacks share on a network that also has clients outside
// those stacks.
type NameClash struct {
	Network  string
	Name     string
	Services []string // services with the name, one per stack
	Asker    string   // a service or container on the network that belongs to none of those stacks
}

// names reports ambiguous DNS names. A name is not ambiguous for clients in a stack that has a service with
// that name, because the name then resolves to that service.
func (f *findings) names(all []NameClash) {
	for _, c := range all {
		f.warn(CheckNames, fmt.Sprintf("%s on network %s", c.Name, c.Network),
			fmt.Sprintf("the name is shared by the services %s; for %s, which is not in any of their stacks, the name can "+
				"resolve to any of them", strings.Join(c.Services, ", "), c.Asker),
			fmt.Sprintf("to reach a specific service, use its full name, such as %s", c.Services[0]))
	}
	if len(all) == 0 {
		f.ok(CheckNames, "services", "no service name is ambiguous between stacks")
	}
}
