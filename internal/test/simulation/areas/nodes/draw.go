package nodes

import (
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// plans is what the steps of a story that is being generated intend.
type plans struct {
	// extraManagers and extraWorkers are the differences to the cluster at the beginning.
	extraManagers, extraWorkers int
	hasBackup, isLocked         bool
	hasSite, hasStore           bool
}

func (a *area) plannedManagers(d *play.Draft) int { return d.Managers + a.planned.extraManagers }
func (a *area) plannedWorkers(d *play.Draft) int  { return d.Workers + a.planned.extraWorkers }

// needManagers adds steps until the cluster is meant to have a number of managers.
func (a *area) needManagers(d *play.Draft, count int) {
	for ; a.plannedManagers(d) < count; a.planned.extraManagers++ {
		if a.plannedWorkers(d) > 0 {
			a.planned.extraWorkers--
			d.Add("node-promote", story.NewArgs("host", "worker"))
		} else {
			d.Add("node-add", story.NewArgs("role", "manager"))
		}
	}
}

// needSpareHost adds a worker unless the cluster is meant to have a host that it can do without.
func (a *area) needSpareHost(d *play.Draft) {
	if a.plannedWorkers(d) < 1 && a.plannedManagers(d) < 3 {
		a.planned.extraWorkers++
		d.Add("node-add", story.NewArgs("role", "worker"))
	}
}

// needService adds a service unless the story has one, because most bugs of nodes show only in their tasks.
func (a *area) needService(d *play.Draft) {
	if len(d.Services) == 0 && !a.planned.hasSite {
		a.planned.hasSite = true
		d.Services = append(d.Services, play.Service{Name: "site"})
		d.Add("service-create", story.NewArgs("name", "site", "image", "web:1", "replicas", 3, "port", 8099))
	}
}

// database returns a service with a volume. It adds one if the story has never had one of this area's.
func (a *area) database(d *play.Draft) (play.Service, bool) {
	s, found := d.Service(func(s play.Service) bool { return s.Volume != "" })
	if found || a.planned.hasStore {
		return s, found
	}
	a.planned.hasStore = true
	s = play.Service{Name: "store", Volume: "stored"}
	args := story.NewArgs("name", s.Name, "volume", s.Volume)
	if d.Chance(0.5) {
		args = args.With("copies", 2).With("copies.every", "10s").With("copies.failover", play.OneOf(d, "10s", "manual"))
	}
	d.Services = append(d.Services, s)
	d.Add("db-create", args)
	d.AddStep(story.Step{Wait: d.Between(4*time.Second, 12*time.Second), Action: "wait"})
	return s, true
}

// drawHost returns the word for a host, which is often one with a task or with data.
func (a *area) drawHost(d *play.Draft) string {
	a.needService(d)
	s, found := d.Service(nil)
	if d.Chance(0.5) {
		s, found = a.database(d)
	}
	if found && d.Chance(0.7) {
		return "runs:" + s.Name
	}
	return play.OneOf(d, "leader", "follower", "worker", d.Host())
}

// sometimes adds an argument with a probability.
func sometimes(d *play.Draft, args story.Args, probability float64, key string, values ...any) story.Args {
	if !d.Chance(probability) {
		return args
	}
	return args.With(key, play.OneOf(d, values...))
}
