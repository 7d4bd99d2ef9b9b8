package doctor

import (
	"fmt"
	"maps"
	"slices"
)

// FailingRoute is a service whose routes do not serve.
type FailingRoute struct {
	Service string
	Why     string
}

// maxFailingRoutes limits how many services are listed individually.
const maxFailingRoutes = 10

func (f *findings) failingRoutes(all []FailingRoute) {
	for i, r := range all {
		if i == maxFailingRoutes {
			f.fail(CheckRoutes, fmt.Sprintf("%d more", len(all)-i), "the routes of these services also do not serve", `see "shoal http ls"`)
			return
		}
		f.fail(CheckRoutes, "service "+r.Service, r.Why, fmt.Sprintf(`see "shoal service explain %[1]s" and "shoal service logs %[1]s"`, r.Service))
	}
}

func (f *findings) certificateOrders(problems map[string]string) {
	const todo = `the order is retried automatically; "shoal http ls" shows the certificate that visitors get meanwhile`
	for i, name := range slices.Sorted(maps.Keys(problems)) {
		if i == maxFailingRoutes {
			f.warn(CheckRoutes, fmt.Sprintf("%d more", len(problems)-i), "these certificates have not been issued or renewed either", todo)
			return
		}
		f.warn(CheckRoutes, "certificate "+name, problems[name], todo)
	}
}
