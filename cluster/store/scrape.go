package store

import (
	"maps"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// IngressScrapePorts returns api.IngressScrapePorts of a service, with the ports that the images of its tasks expose.
func (v *View) IngressScrapePorts(s *api.Service) []uint16 {
	spec := &s.Spec
	if scrape, _ := api.ScrapeOf(spec); scrape.AskedBy != "" && v.RouteLabels(s)[api.PrivatePreviewLabel] != "" {
		withLogin := *spec // The login of a private preview protects the same ports as the label does.
		withLogin.Labels = maps.Clone(spec.Labels)
		withLogin.Labels[api.LoginLabel] = "true"
		spec = &withLogin
	}
	return api.IngressScrapePorts(spec, func() (exposed []uint16) {
		for t := range v.Tasks.By(ByService, s.ID) {
			exposed = append(exposed, t.Exposed)
		}
		return exposed
	})
}
