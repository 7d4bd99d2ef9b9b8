// Package access is an area of the simulation.
package access

import "shoal/internal/test/simulation/play"

// New returns the area for one story.
func New() play.Area { return play.Area{Name: "access"} }
