package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// portClaim is a port in the network namespace of a service.
type portClaim struct{ owner, port string }

// shareNetwork moves the ports and routes of a sidecar to the service whose network namespace it joins, because only
// that service has IP addresses.
func (g *grouper) shareNetwork(key, ownerKey string) {
	s, owner, path := g.out.Services[key], g.out.Services[ownerKey], "services."+key
	for _, field := range []struct {
		name  string
		isSet bool
	}{
		{"networks", len(s.Networks) > 0}, {"hostname", s.Hostname != ""}, {"dns", len(s.DNS) > 0}, {"extra_hosts", len(s.ExtraHosts) > 0},
	} {
		if field.isSet {
			g.refuse(path+"."+field.name, "cannot be set together with network_mode: %s; set it on service %s",
				s.NetworkMode, ownerKey)
		}
	}
	g.claimPorts(ownerKey, ownerKey)
	g.claimPorts(key, ownerKey)
	owner.Ports, s.Ports = slices.Concat(owner.Ports, s.Ports), nil
	g.moveRoutes(path+".deploy.labels", s.Deploy.Labels, ownerKey, api.ConcernsHTTP)
	if g.semantics == ComposeSemantics {
		traefik := api.ForTraefik(s.Labels) && !g.ownTraefik
		g.moveRoutes(path+".labels", s.Labels, ownerKey, func(label string) bool {
			return api.ConcernsHTTP(label) && (traefik || strings.HasPrefix(label, api.SettingPrefix))
		})
	}
	// The owner's name is a virtual IP that gets traffic only when the sidecar is ready, and that also leads to other replicas.
	for _, name := range []string{ownerKey, owner.ContainerName} {
		if usesHost(s, name) && !usesHost(owner, name) && owner.Hostname != name && owner.ExtraHosts[name] == nil {
			owner.ExtraHosts = cloneMap(owner.ExtraHosts)
			owner.ExtraHosts[name] = []string{"127.0.0.1"}
		}
	}
	g.out.Services[key], g.out.Services[ownerKey] = s, owner
}

// usesHost reports whether the command, the variables or the health check of a service seem to contain a host name.
func usesHost(s types.ServiceConfig, name string) bool {
	words := slices.Concat(s.Entrypoint, s.Command, environ(s.Environment), []string(copied(s.HealthCheck).Test))
	return usedHosts(words)[strings.ToLower(name)]
}

// claimPorts refuses the ports of a service that another service in the same network namespace lists, too.
func (g *grouper) claimPorts(key, owner string) {
	for _, p := range g.model.Services[key].Ports {
		protocol := strings.ToLower(cmp.Or(p.Protocol, "tcp"))
		ports := []string{fmt.Sprintf("container port %d/%s", p.Target, protocol)}
		if p.Published != "" && p.Published != "0" {
			ports = append(ports, fmt.Sprintf("published port %s/%s", p.Published, protocol))
		}
		for _, port := range ports {
			claim := portClaim{owner, port}
			if first := cmp.Or(g.claims[claim], key); first != key {
				g.refuse("services."+key+".ports", "%s is also a port of service %s, and both services share one network "+
					"namespace: use another port, or list it only once", port, first)
				return
			}
			g.claims[claim] = key
		}
	}
}

// moveRoutes moves the selected labels to the owner of the network namespace.
func (g *grouper) moveRoutes(path string, labels types.Labels, owner string, selected func(label string) bool) {
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if !selected(label) {
			continue
		}
		if had := g.label(owner, label); had != "" && had != labels[label] {
			g.refuse(path, "%s=%s conflicts with the value %s of another service in the same network namespace: "+
				"declare all their routes on service %s", label, labels[label], had, owner)
		}
		g.out.Services[owner].Deploy.Labels[label] = labels[label]
		delete(labels, label)
	}
}
