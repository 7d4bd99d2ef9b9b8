// Package areas lists the actions and checkers of the simulation.
package areas

import (
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/access"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/coverage"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/faults"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/fullbackups"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/nodes"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/placement"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/projects"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/restorepoints"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/services"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/sidecars"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/stacks"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/variables"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/volumes"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

// All returns the areas for one story. They repair the cluster in this order, so hosts come before their tasks. The
// area crashes is first, because the checks of other areas change the end state that it compares.
func All() []play.Area {
	return []play.Area{
		crashes.New(), faults.New(), nodes.New(), access.New(), volumes.New(), services.New(), stacks.New(),
		sidecars.New(), placement.New(), projects.New(), restorepoints.New(), fullbackups.New(), variables.New(), coverage.New(),
	}
}
