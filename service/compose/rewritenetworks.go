package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// bridgeNetwork is the key of the network for services with network_mode: bridge. Like the engine's default bridge,
// it separates them from the project's other services. Unlike that bridge, it spans the nodes and needs no privilege.
const bridgeNetwork = "default-bridge"

// rewriteNetworks turns bridge networks into overlay networks, and gives them names that the cluster accepts.
func (r *rewriter) rewriteNetworks() {
	for _, key := range slices.Sorted(maps.Keys(r.model.Networks)) {
		n := r.model.Networks[key]
		if n.External {
			continue
		}
		if n.Driver == "bridge" {
			n.Driver = api.OverlayDriver
		}
		if n.EnableIPv4 != nil && !*n.EnableIPv4 {
			r.refuse("networks."+key+".enable_ipv4", "false is not supported: the networks of a cluster always have IPv4")
		}
		if name := r.networkName(key); validName(name, maxName) != name {
			n.Name = validName(name, maxName)
		}
		r.out.Networks[key] = n
	}
}

// rewriteNetworkMode expresses network_mode by networks, and container_name by an alias on each of them.
func (r *rewriter) rewriteNetworkMode(path string, s *types.ServiceConfig) {
	mode := s.NetworkMode
	if mode != "" && len(s.Networks) > 0 {
		r.refuse(path+".network_mode", "network_mode and networks cannot both be set: remove one of them")
	}
	networks := networksOf(*s)
	switch {
	case mode == "" || strings.HasPrefix(mode, servicePrefix):
	case mode == "none":
		s.Deploy.Labels[api.NetworkModeLabel] = "none"
	case strings.HasPrefix(mode, "container:"):
		r.refuse(path+".network_mode", "%s is not supported: use service:NAME with a service of this project", mode)
	case mode == "bridge" || mode == "default":
		r.out.Networks[bridgeNetwork] = types.NetworkConfig{}
		networks = map[string]*types.ServiceNetworkConfig{bridgeNetwork: nil}
	default: // The value is host, or the name of an existing network.
		key := "network_mode " + mode // No key in a Compose file contains a space.
		r.out.Networks[key] = types.NetworkConfig{Name: mode, External: true}
		r.checker.places["networks."+key] = r.checker.at(path + ".network_mode")
		networks = map[string]*types.ServiceNetworkConfig{key: nil}
	}
	s.Networks = map[string]*types.ServiceNetworkConfig{}
	for key, config := range networks {
		s.Networks[key] = new(copied(config))
		s.Networks[key].Aliases = slices.Clone(copied(config).Aliases)
		if s.ContainerName != "" {
			r.addAlias(s, key, s.ContainerName)
		}
	}
}

// addAlias gives a service another name on one of its networks, if that network has DNS names.
func (r *rewriter) addAlias(s *types.ServiceConfig, network, alias string) {
	_, predefined := api.Predefined(r.externalName(network))
	config := s.Networks[network]
	if !predefined && alias != s.Name && !slices.Contains(config.Aliases, alias) {
		config.Aliases = append(config.Aliases, alias)
	}
}

// externalName returns the name of an external network, and "" for a network of the project.
func (r *rewriter) externalName(key string) string {
	if n := r.out.Networks[key]; n.External {
		return cmp.Or(n.Name, key)
	}
	return ""
}

// addLinks makes a service start after the services that it links to, and adds the aliases of its links to them.
func (r *rewriter) addLinks(key string) {
	s, path := r.out.Services[key], "services."+key+".links"
	for _, link := range s.Links {
		name, alias, _ := strings.Cut(link, ":")
		target, ok := r.out.Services[name]
		if !ok {
			r.refuse(path, "%q is not a service of the project, or its profile is not active", name)
			continue
		}
		startAfter(&s, name)
		shared := false
		for _, network := range slices.Sorted(maps.Keys(s.Networks)) {
			if target.Networks[network] == nil || s.NetworkMode == "none" || target.NetworkMode == "none" {
				continue
			}
			shared = true
			if alias == "" || alias == name {
				continue
			}
			if other := r.claimAlias(network, alias, name); other != name {
				r.refuse(path, "the alias %s cannot resolve to %s, because it is also a name of %s, and all services on a network "+
					"see the same names: use another alias", alias, name, other)
			}
			r.addAlias(&target, network, alias)
		}
		if !shared {
			r.warn(path, "%s does not resolve, because the two services have no network in common", link)
		}
	}
}

// claimAlias reserves a link alias on a network for a service, and returns the service that has the name.
func (r *rewriter) claimAlias(network, alias, service string) (owner string) {
	if r.out.Services[alias].Networks[network] != nil {
		return alias
	}
	key := [2]string{network, alias}
	r.linked[key] = cmp.Or(r.linked[key], service)
	return r.linked[key]
}

// rewritePorts removes the ports that Docker Compose does not publish, and ports that are listed twice.
func (r *rewriter) rewritePorts(path string, s *types.ServiceConfig) {
	if len(s.Ports) == 0 {
		return
	}
	onHost, internal := false, true
	for key := range s.Networks {
		onHost = onHost || r.externalName(key) == "host"
		internal = internal && r.out.Networks[key].Internal
	}
	why := ""
	switch {
	case s.NetworkMode == "none":
		why = "the service has no network"
	case onHost:
		why = "on the host network, the tasks listen directly on the ports of their nodes"
	case internal:
		why = "all networks of the service are internal"
	}
	if why != "" {
		r.warn(path+".ports", "no port is published, as with Docker Compose: %s", why)
		s.Ports = nil
		return
	}
	var ports []types.ServicePortConfig
	seen := map[[4]any]int{} // the index in ports
	for _, p := range s.Ports {
		p.Protocol = strings.ToLower(cmp.Or(p.Protocol, "tcp"))
		key := [4]any{p.HostIP, p.Published, p.Target, p.Protocol}
		if p.HostIP == "0.0.0.0" || strings.Trim(p.HostIP, "[]") == "::" {
			key[0] = ""
		}
		if i, isListed := seen[key]; isListed {
			ports[i].HostIP = cmp.Or(ports[i].HostIP, p.HostIP)
			continue
		}
		seen[key] = len(ports)
		ports = append(ports, p)
	}
	s.Ports = ports
}

// detachNetworks removes the services with network_mode: none from the default network, and that network from the
// stack if no other service uses it.
func detachNetworks(out *Stack) {
	used := map[string]bool{}
	for i := range out.Services {
		s := &out.Services[i]
		if s.Spec.Labels[api.NetworkModeLabel] != "" {
			s.Spec.TaskTemplate.Networks = nil
		}
		for _, n := range s.Spec.TaskTemplate.Networks {
			used[n.Target] = true
		}
	}
	out.Networks = slices.DeleteFunc(out.Networks, func(n Network) bool { return !used[n.Name] })
	out.External = slices.DeleteFunc(out.External, func(name string) bool { return !used[name] })
}
