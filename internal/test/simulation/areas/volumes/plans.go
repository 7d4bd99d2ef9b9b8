package volumes

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// Most guards for data only act if several things come together, such as a volume replica, a fault and a failover.
// Independent draws would rarely produce that, so an action adds the steps that it needs before itself.

// plans is what the steps of a story that is being generated intend to do with volumes. The lists have volume names.
type plans struct {
	services   int
	replicated []string
	backedUp   []string
	// large has the volumes that have ballast, and whose data no step has destroyed.
	large []string
	// replicatedOften has the volumes whose next transfer is only seconds away.
	replicatedOften []string
	// failsOverSoon has the volumes whose automatic failover begins before a fault ends.
	failsOverSoon []string
}

func (p *plans) isReplicated(s play.Service) bool { return slices.Contains(p.replicated, s.Volume) }

func (p *plans) isLarge(s play.Service) bool { return slices.Contains(p.large, s.Volume) }

// destroyed notes that a step deletes the data of a volume.
func (p *plans) destroyed(s play.Service) {
	p.large = slices.DeleteFunc(p.large, func(volume string) bool { return volume == s.Volume })
}

func hasVolume(s play.Service) bool { return s.Volume != "" }

func hasSeveralHosts(d *play.Draft) bool { return d.Managers+d.Workers > 1 }

// preferring chooses a service with a volume, and usually one that a filter accepts.
func preferring(d *play.Draft, accept func(play.Service) bool) (play.Service, bool) {
	if s, ok := d.Service(accept); ok && d.Chance(0.8) {
		return s, true
	}
	return d.Service(hasVolume)
}

// addSoon adds a step that begins shortly after the previous step.
func addSoon(d *play.Draft, action string, args story.Args) {
	d.AddStep(story.Step{Wait: d.Between(0, play.OneOf(d, time.Second, 4*time.Second)), Action: action, Args: args})
}

// needData chooses a service with a volume, and usually one with much data to lose. It may add steps that create the service.
func (a *area) needData(d *play.Draft) (play.Service, bool) {
	if _, ok := d.Service(a.planned.isLarge); !ok && d.Chance(0.7) {
		a.addDatabase(d, d.Between(3*time.Second, 5*time.Second))
	}
	return preferring(d, a.planned.isLarge)
}

// needBackup adds a step that backs up a volume, unless the story has one.
func (a *area) needBackup(d *play.Draft, s play.Service) {
	if !slices.Contains(a.planned.backedUp, s.Volume) {
		a.planned.backedUp = append(a.planned.backedUp, s.Volume)
		d.Add("volume-backup", story.NewArgs("volume", s.Volume))
	}
}

// needReplica adds the steps after which a volume has a replica with data.
func (a *area) needReplica(d *play.Draft, s play.Service) {
	var labels []string
	if !a.planned.isReplicated(s) {
		a.planned.replicated = append(a.planned.replicated, s.Volume)
		labels = append(labels, "copies=2")
	}
	if !slices.Contains(a.planned.replicatedOften, s.Volume) {
		a.planned.replicatedOften = append(a.planned.replicatedOften, s.Volume)
		labels = append(labels, "copies.every=10s")
	}
	if len(labels) > 0 {
		d.Add("volume-label", story.NewArgs("volume", s.Volume, "add", strings.Join(labels, ",")))
	}
	d.Add("replica-wait", story.NewArgs("volume", s.Volume))
}

// needFailover adds the steps after which the cluster can fail a volume over while its home node is lost.
func (a *area) needFailover(d *play.Draft, s play.Service) {
	if d.Managers == 1 {
		d.Add("volume-move", story.NewArgs("volume", s.Volume, "from", "leader", "all", true, "force", true))
	}
	if !slices.Contains(a.planned.failsOverSoon, s.Volume) && d.Chance(0.7) {
		a.planned.failsOverSoon = append(a.planned.failsOverSoon, s.Volume)
		d.Add("volume-label", story.NewArgs("volume", s.Volume, "add", "copies.failover=5s"))
	}
	a.needReplica(d, s)
}
