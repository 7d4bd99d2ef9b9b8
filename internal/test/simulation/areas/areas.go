// Package areas lists the actions and checkers of the simulation.
package areas

import (
	"shoal/internal/test/simulation/areas/access"
	"shoal/internal/test/simulation/areas/coverage"
	"shoal/internal/test/simulation/areas/crashes"
	"shoal/internal/test/simulation/areas/faults"
	"shoal/internal/test/simulation/areas/fullbackups"
	"shoal/internal/test/simulation/areas/nodes"
	"shoal/internal/test/simulation/areas/placement"
	"shoal/internal/test/simulation/areas/projects"
	"shoal/internal/test/simulation/areas/restorepoints"
	"shoal/internal/test/simulation/areas/services"
	"shoal/internal/test/simulation/areas/sidecars"
	"shoal/internal/test/simulation/areas/stacks"
	"shoal/internal/test/simulation/areas/variables"
	"shoal/internal/test/simulation/areas/volumes"
	"shoal/internal/test/simulation/play"
)

// All returns the areas for one story. They repair the cluster in this order, so hosts come before their tasks. The
// area crashes is first, because the checks of other areas change the end state that it compares.
func All() []play.Area {
	return []play.Area{
		crashes.New(), faults.New(), nodes.New(), access.New(), volumes.New(), services.New(), stacks.New(),
		sidecars.New(), placement.New(), projects.New(), restorepoints.New(), fullbackups.New(), variables.New(), coverage.New(),
	}
}
