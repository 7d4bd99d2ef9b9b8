// Package services is an area of the simulation.
package services

import "shoal/internal/test/simulation/play"

// New returns the area for one story.
func New() play.Area { return play.Area{Name: "services"} }
