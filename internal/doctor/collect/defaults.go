package collect

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/service/control"
)

// differences compares the cluster's settings with those of a new cluster. A setting's label is an administrator's
// choice, so a setting that has its label is left out.
func differences(v *store.View) (all []doctor.Difference) {
	cl := v.Cluster()
	if cl == nil {
		return nil
	}
	isChosen := func(label string) bool { return cl.Spec.Labels[label] != "" }
	add := func(differs bool, d doctor.Difference) {
		if differs {
			all = append(all, d)
		}
	}
	add(!cl.VolumeHomes && !isChosen(api.VolumeHomesLabel), doctor.Difference{
		Setting:  "home nodes",
		Effect:   "volumes get no home node automatically, so a task can start on another node without its data",
		Command:  "shoal swarm update --volume-homes",
		IsUnsafe: true,
	})
	add(!audit.On(v) && !isChosen(audit.LabelKeep), doctor.Difference{
		Setting:  "audit log",
		Effect:   "the audit log is off",
		Command:  "shoal swarm update --audit-keep 90d",
		IsUnsafe: true,
	})
	add(!isChosen(api.ImageGCLabel), doctor.Difference{
		Setting: "unused images",
		Effect:  "nodes keep unused images",
		Command: "shoal swarm update --image-gc 85%",
	})
	add(!cl.TraefikLabels && !isChosen(control.TraefikLabels), doctor.Difference{
		Setting: "Traefik labels",
		Effect:  "Traefik labels create no routes",
		Command: "shoal swarm update --traefik-labels",
	})
	add(cl.HasPrivateSource() && !isChosen(api.PrivateSourceLabel), doctor.Difference{
		Setting: "reverse proxy",
		Effect:  fmt.Sprintf("the reverse proxy connects to tasks from %s", api.PrivateSourceRange),
		Command: "shoal swarm update --http-private-source=false",
	})
	// The settings for IPv6 have no label, so they are listed even if an administrator has chosen them.
	add(cl.IPv6Pool.IsValid(), doctor.Difference{
		Setting: "new networks",
		Effect:  "new networks have IPv6",
		Command: "shoal swarm update --default-ipv6=false",
	})
	if ingress := v.Ingress(); ingress != nil && hasIPv6(v) {
		add(!ingress.IPv6.IsValid(), doctor.Difference{
			Setting: "published ports",
			Effect:  "published ports are closed on IPv6",
			Command: "shoal network update --ipv6 " + ingress.Spec.Name,
		})
	}
	return all
}

// hasIPv6 reports whether the containers of any node can have IPv6 addresses.
func hasIPv6(v *store.View) bool {
	for n := range v.Nodes.All() {
		if slices.Contains(n.Features, api.FeatureIPv6) {
			return true
		}
	}
	return false
}
