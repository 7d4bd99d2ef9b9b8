package access

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// These are the names of the privileges to use an object that belongs to another stack or to no stack. Two
// more such privileges, api.UseVolume and api.UseAuthServer, are in package api because nodes need them too.
const (
	useSecret  = "secret"
	useConfig  = "config"
	useNetwork = "network"
	useSubnet  = "subnet"
	useImage   = "image"
)

// privileges maps the name of every privilege to a placeholder for its value, or to "" if the privilege takes
// no value.
func privileges() map[string]string {
	return map[string]string{
		api.PrivilegeBind: "/PATH", api.PrivilegeHostNetwork: "", api.PrivilegeCapability: "NAME", api.PrivilegeUnconfined: "", api.PrivilegeAll: "",
		api.PrivilegeDevice: "", api.PrivilegeVolumeOptions: "", api.PrivilegeLogDriver: "NAME", api.PrivilegeRuntime: "NAME",
		useSecret: "NAME", useConfig: "NAME", useNetwork: "NAME", api.UseVolume: "NAME", api.UseAuthServer: "NAME", useSubnet: "SUBNET",
		useImage: "NAME", api.PrivilegeAutoDeploy: "",
	}
}

// Volumes returns the named volumes that a service's spec mounts.
func Volumes(s *swarm.ServiceSpec) (out []mount.Mount) {
	if c := s.TaskTemplate.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			if m.Type == mount.TypeVolume && m.Source != "" {
				out = append(out, m)
			}
		}
	}
	return out
}

// Allows reports whether services that a caller creates may have a privilege.
func (g *Grant) Allows(p api.Privilege) bool {
	if g == nil {
		return true
	}
	if g.any != nil {
		return g.has(func(one *Grant) bool { return one.Allows(p) })
	}
	return slices.ContainsFunc(g.Allow, func(a string) bool {
		if name, value, valued := strings.Cut(a, ":"); valued && name == p.Name {
			switch name {
			case api.PrivilegeBind:
				// Match only the exact path, not its subdirectories. A container with write access to the
				// directory could create a symlink to any host path and then mount that symlink.
				return path.Clean(value) == p.Value
			case useSubnet:
				return inSubnet(value, p.Value)
			}
		}
		return api.Permits(a, p.Name, p.Value)
	})
}

// Names reports whether a grant allows a privilege explicitly by name, and not only through the entry that
// allows all privileges.
func (g *Grant) Names(p api.Privilege) bool {
	return slices.ContainsFunc(g.allowed(), func(a string) bool { return a != all && (&Grant{Allow: []string{a}}).Allows(p) })
}

// UseSecret returns the privilege to use a secret that does not belong to the caller.
func UseSecret(name string) api.Privilege { return use(useSecret, name, "secret "+name) }

// UseConfig returns the privilege to use a config that does not belong to the caller.
func UseConfig(name string) api.Privilege { return use(useConfig, name, "config "+name) }

// UseNetwork returns the privilege to use a network that does not belong to the caller.
func UseNetwork(name string) api.Privilege { return use(useNetwork, name, "network "+name) }

// UseVolume returns the privilege to use a volume that does not belong to the caller.
func UseVolume(name string) api.Privilege { return use(api.UseVolume, name, "volume "+name) }

// UseImage returns the privilege to run or mount the images that another stack has built. name is the image
// name without a tag.
func UseImage(name string) api.Privilege {
	return use(useImage, name, "image "+name+" of another stack")
}

// UseAuthServer returns the privilege to use a service of another stack to authenticate each HTTP request.
func UseAuthServer(name string) api.Privilege {
	return use(api.UseAuthServer, name, "service "+name+" as its authentication server")
}

// UseSubnet returns the privilege to create networks with a subnet outside the cluster's address pools.
func UseSubnet(p netip.Prefix) api.Privilege { return use(useSubnet, p.String(), "subnet "+p.String()) }

func use(name, value, field string) api.Privilege {
	return api.Privilege{Name: name, Value: value, Field: field}
}

func isSubnet(text string) bool {
	_, err := netip.ParsePrefix(text)
	return err == nil
}

// inSubnet reports whether one subnet is a part of another.
func inSubnet(outer, inner string) bool {
	o, err := netip.ParsePrefix(outer)
	i, err2 := netip.ParsePrefix(inner)
	return err == nil && err2 == nil && o.Bits() <= i.Bits() && o.Contains(i.Addr())
}

// CheckAllow validates a list of allowed privileges.
func CheckAllow(list []string) error {
	known := privileges()
	for _, a := range list {
		name, value, valued := strings.Cut(a, ":")
		form, ok := known[name]
		switch {
		case a == all:
		case !ok, valued && form == "":
			return fmt.Errorf("cannot allow %q: the valid privileges are %s", a, strings.Join(privilegeSyntaxes(), ", "))
		case valued && name == api.PrivilegeBind && !path.IsAbs(value):
			return fmt.Errorf("cannot allow %q: the value must be an absolute path, such as bind:/srv/data", a)
		case valued && name == useSubnet && !isSubnet(value):
			return fmt.Errorf("cannot allow %q: the value must be a subnet, such as subnet:192.168.7.0/24", a)
		case valued && value == "":
			return fmt.Errorf("cannot allow %q: the value after the colon is missing", a)
		}
	}
	return nil
}

// privilegeSyntaxes returns the syntax of every privilege, such as bind[:/PATH], in sorted order.
func privilegeSyntaxes() (out []string) {
	for name, value := range privileges() {
		if value != "" {
			name += "[:" + value + "]"
		}
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}
