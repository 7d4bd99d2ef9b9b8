package alert

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

const kindRoute = "route"

// routeGrace is longer than an automatic rollback takes, which has an alert of its own.
const routeGrace = 15 * time.Second

// routeConditions returns an alert condition if the routes of a service do not serve. A new task that has not
// opened its port yet keeps an existing alert open.
func (f facts) routeConditions(s *api.Service) []condition {
	status, name := routeapi.Health(f.view, s).Status(), s.Spec.Name
	if status == nil {
		return nil
	}
	return []condition{{
		Alert: alert(kindRoute, name, "a route of service "+name+" does not serve", status.Message, "explain "+name),
		grace: routeGrace, lingers: health.OfRoutes(status).Condition != api.Failing,
	}}
}
