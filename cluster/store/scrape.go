package store

import "github.com/shoal-cluster/shoal/cluster/api"

// IngressScrapePorts returns api.IngressScrapePorts of a service, with the ports that the images of its tasks expose.
func (v *View) IngressScrapePorts(s *api.Service) []uint16 {
	return api.IngressScrapePorts(&s.Spec, func() (exposed []uint16) {
		for t := range v.Tasks.By(ByService, s.ID) {
			exposed = append(exposed, t.Exposed)
		}
		return exposed
	})
}
