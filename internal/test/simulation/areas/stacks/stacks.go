// Package stacks is an area of the simulation.
package stacks

import "shoal/internal/test/simulation/play"

// New returns the area for one story.
func New() play.Area { return play.Area{Name: "stacks"} }
