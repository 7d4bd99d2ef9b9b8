package deploy

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// BuildOutdated means that a service keeps its image because of BuildOptions.Keep, although its files have changed.
type BuildOutdated struct{ Service string }

func (e BuildOutdated) String() string {
	return "service " + e.Service + " is outdated, and keeps its deployed image: to build and deploy it from these files, add --build"
}

// keepOutdated gives a service of BuildOptions.Keep its deployed image instead of a new build, and reports whether it has.
func (d *imageBuilder) keepOutdated(b *imageBuild) bool {
	if b.deployed == nil || b.Again || b.current() || !slices.Contains(d.Options.Build.Keep, b.spec.Name) {
		return false
	}
	for _, label := range []string{compose.LabelImage, api.BuildInputsLabel} {
		delete(b.spec.Labels, label)
		if value, ok := b.deployed.Labels[label]; ok {
			b.spec.Labels[label] = value
		}
	}
	planner.KeepImage(b.spec, *b.deployed)
	if !b.isInactive && b.plan.Inputs != b.inputs {
		d.emit(BuildOutdated{Service: b.spec.Name})
	}
	return true
}
