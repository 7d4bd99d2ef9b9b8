// Package faults is the simulation's adversary. It disturbs links, daemons, engines, disks and clocks. Each fault holds
// a play.Fault fact while it lasts, and ends automatically after the time in its argument "for".
//
// It has the checkers of the replicated state: "linearizability" and "managers", and the checker "reboot".
package faults

import (
	"slices"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// New returns the area for one story.
func New() play.Area {
	links, register := &links{}, newRegister()
	preparations := []play.Action{{Name: "api-clients", Do: register.startClients}, {Name: "raft-log-shorten", Do: shortenLog}}
	return play.Area{
		Name:    play.FaultsArea,
		Actions: slices.Concat(intoNextStep(links.actions()), intoNextStep(hostActions()), preparations),
		Begin:   begin,
		Check: func(r *play.Run) {
			register.check(r)
			checkManagers(r)
		},
	}
}

// begin leaves some stories without clients, because steady writes hide the bugs of an idle cluster.
func begin(d *play.Draft) {
	if d.Chance(0.3) {
		d.Add("raft-log-shorten", story.NewArgs("entries", play.OneOf(d, 5, 20)))
	}
	if d.Managers > 1 && d.Chance(0.7) || d.Chance(0.2) {
		d.Add("api-clients", nil)
	}
}
