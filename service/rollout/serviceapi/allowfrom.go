package serviceapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// networksNamed returns the cluster networks that a service's spec lists.
func networksNamed(v *store.View, s *api.Service) (out []*api.Network) {
	for _, c := range s.Spec.TaskTemplate.Networks {
		n, ok := v.Networks.Get(c.Target)
		if !ok {
			n, ok = v.Networks.One(store.ByName, c.Target)
		}
		if ok && !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	return out
}

// absentClients returns warnings about clients that do not exist but are named in the allow-from label of a
// service or of its networks. It also warns about networks on which the label has no effect.
func absentClients(v *store.View, s *api.Service) (out []string) {
	own := s.Spec.Labels[api.AllowFromLabel]
	labels := map[string]string{} // maps each label value to the service or network that has the label
	if own != "" {
		labels[own] = "service " + s.Spec.Name
	}
	for _, n := range networksNamed(v, s) {
		switch label := api.AllowFromOn(n, own); {
		case n.NodeLocal() && own != "":
			out = append(out, fmt.Sprintf("label %s does not apply on network %s: with driver %s, every client on that network "+
				"can reach the service", api.AllowFromLabel, n.Spec.Name, n.Driver()))
		case label != "" && own == "":
			labels[label] = "network " + n.Spec.Name
		}
	}
	of := api.IdentityOf(&s.Spec)
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		allowed, _ := api.ParseAllowFrom(label) // The label was validated when it was set.
		var absent []string
		for _, a := range allowed {
			known := a.Any
			for client := range v.Services.All() {
				known = known || a.Matches(api.IdentityOf(&client.Spec), of)
			}
			if !known {
				absent = append(absent, a.String())
			}
		}
		if len(absent) > 0 {
			out = append(out, fmt.Sprintf("label %s=%s of %s: there is no %s yet", api.AllowFromLabel, label, labels[label], strings.Join(absent, ", no ")))
		}
	}
	return out
}
