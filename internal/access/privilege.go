package access

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
)

// Names of privileges to use an object of another stack, or of none. Nodes know api.UseVolume and
// api.UseAuthServer, too.
const (
	useSecret  = "secret"
	useConfig  = "config"
	useNetwork = "network"
	useSubnet  = "subnet"
	useImage   = "image"
)

// privileges returns the names of all privileges, and what their values are.
func privileges() map[string]string {
	return map[string]string{
		api.PrivilegeBind: "/PATH", api.PrivilegeHostNetwork: "", api.PrivilegeCapability: "NAME", api.PrivilegeUnconfined: "", api.PrivilegeAll: "",
		api.PrivilegeDevice: "", api.PrivilegeVolumeOptions: "", api.PrivilegeLogDriver: "NAME", api.PrivilegeRuntime: "NAME",
		useSecret: "NAME", useConfig: "NAME", useNetwork: "NAME", api.UseVolume: "NAME", api.UseAuthServer: "NAME", useSubnet: "SUBNET",
		useImage: "NAME",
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
				// Not what is below it: a container that may write there could make a link to
				// anywhere, and mount that.
				return path.Clean(value) == p.Value
			case useSubnet:
				return inSubnet(value, p.Value)
			}
		}
		return api.Permits(a, p.Name, p.Value)
	})
}

// Names reports whether a grant allows a privilege by its name, and not only as all privileges.
func (g *Grant) Names(p api.Privilege) bool {
	return slices.ContainsFunc(g.allowed(), func(a string) bool { return a != all && (&Grant{Allow: []string{a}}).Allows(p) })
}

// UseSecret, UseConfig, UseNetwork and UseVolume are the privileges to use an object that is not
// the caller's.
func UseSecret(name string) api.Privilege { return use(useSecret, name, "secret "+name) }

// UseConfig is like UseSecret.
func UseConfig(name string) api.Privilege { return use(useConfig, name, "config "+name) }

// UseNetwork is like UseSecret.
func UseNetwork(name string) api.Privilege { return use(useNetwork, name, "network "+name) }

// UseVolume is like UseSecret.
func UseVolume(name string) api.Privilege { return use(api.UseVolume, name, "volume "+name) }

// UseImage is the privilege to run or mount the images that another stack has built. name has no tag.
func UseImage(name string) api.Privilege {
	return use(useImage, name, "image "+name+" of another stack")
}

// UseAuthServer is the privilege to have a service of another stack asked about each HTTP request.
func UseAuthServer(name string) api.Privilege {
	return use(api.UseAuthServer, name, "service "+name+" as its authentication server")
}

// UseSubnet is the privilege to create networks with a subnet outside the cluster's pools.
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

// CheckAllow returns what is wrong with a list of privileges.
func CheckAllow(list []string) error {
	known := privileges()
	for _, a := range list {
		name, value, valued := strings.Cut(a, ":")
		form, ok := known[name]
		switch {
		case a == all:
		case !ok, valued && form == "":
			return fmt.Errorf("allow %q: there are %s", a, strings.Join(forms(), ", "))
		case valued && name == api.PrivilegeBind && !path.IsAbs(value):
			return fmt.Errorf("allow %q: must be an absolute path, such as bind:/srv/data", a)
		case valued && name == useSubnet && !isSubnet(value):
			return fmt.Errorf("allow %q: must be a subnet, such as subnet:192.168.7.0/24", a)
		case valued && value == "":
			return fmt.Errorf("allow %q: the part behind the colon is missing", a)
		}
	}
	return nil
}

// forms returns the privileges as they are written.
func forms() (out []string) {
	for name, value := range privileges() {
		if value != "" {
			name += "[:" + value + "]"
		}
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}
