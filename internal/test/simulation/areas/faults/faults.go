// Package faults is an area of the simulation.
package faults

import "shoal/internal/test/simulation/play"

// New returns the area for one story.
func New() play.Area { return play.Area{Name: "faults"} }
