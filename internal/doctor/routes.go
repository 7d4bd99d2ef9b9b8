package doctor

import "fmt"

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
