// Package nodes is an area of the simulation.
package nodes

import "shoal/internal/test/simulation/play"

// New returns the area for one story.
func New() play.Area { return play.Area{Name: "nodes"} }
