package collect

import (
	"cmp"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

// failingRoutes returns the services whose routes do not serve, sorted by name.
func failingRoutes(v *store.View) (all []doctor.FailingRoute) {
	for s := range v.Services.All() {
		if verdict := health.OfRoutes(routeapi.Health(v, s).Status()); verdict.Condition == api.Failing {
			all = append(all, doctor.FailingRoute{Service: s.Spec.Name, Why: verdict.Why})
		}
	}
	slices.SortFunc(all, func(a, b doctor.FailingRoute) int { return cmp.Compare(a.Service, b.Service) })
	return all
}
