package pointapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/pointneeds"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Data returns whole or not at all. So a point with a gap is not restored, and no migration relies on it.

// gap is data that needs a point, and that the point does not have.
type gap struct {
	// what names the data, and why is the reason, if it is known.
	what, why string
	// remedy says how to mark the data as needing no point.
	remedy string
}

func (g gap) String() string {
	if g.why == "" {
		return g.what
	}
	return g.what + " (" + g.why + ")"
}

// describeGaps returns the reason why a point with gaps is not used, and the way out.
func describeGaps(gaps []gap) string {
	var names, remedies []string
	for _, g := range gaps {
		names, remedies = append(names, g.String()), append(remedies, g.remedy)
	}
	return fmt.Sprintf("the restore point does not cover %s; if that data may stay as it is in a rollback, %s",
		strings.Join(names, ", "), strings.Join(remedies, ", and "))
}

// stackData is the data of a stack at the moment of a point, and what later services need.
type stackData struct {
	survey *volumes.Survey
	stack  string
	saved  pointneeds.Stack
	// later lets a user mark data in the deployment that makes the point, or after that deployment.
	later map[string]api.PointNeed
}

// presentData returns the data of the services that a stack has, or had before "down".
func presentData(s *volumes.Survey, stack string) stackData {
	data := dataOfReleased(s.View(), releases.DownServices(s.View(), stack))
	for svc := range s.View().Services.By(store.ByStack, stack) {
		data.Add(svc.ID, &svc.Spec)
	}
	return stackData{survey: s, stack: stack, saved: data, later: data.Needs()}
}

// dataOfPoint returns the data of the release that has written a point.
func dataOfPoint(s *volumes.Survey, p *api.RestorePoint) stackData {
	data := presentData(s, p.Stack)
	if r := releaseOf(s.View(), p); r != nil {
		// No rollback to an unreadable release is possible, and the rollback reports that.
		if state, err := releases.StateOf(s.View(), r); err == nil {
			data.saved = dataOfReleased(s.View(), state.Services)
		}
	}
	return data
}

func dataOfReleased(v *store.View, services []releases.Service) pointneeds.Stack {
	data := pointneeds.Stack{}
	for _, released := range services {
		var id string
		if svc, exists := v.Services.One(store.ByName, released.Name); exists {
			id = svc.ID
		}
		data.Add(id, &released.Spec)
	}
	return data
}

// isExcluded reports whether some data is marked as needing no point, or is no data of the stack, such as logs.
func (d stackData) isExcluded(name string) bool {
	u := d.survey.Volume(name)
	return u != nil && u.Settings().NoPoints || d.saved[name].Need == api.NeedExcluded || d.later[name] == api.NeedExcluded
}

// gaps returns the data that a point with some volumes is missing. Data that later services do not write is not missing.
func (d stackData) gaps(has []string) (gaps []gap) {
	for _, name := range slices.Sorted(maps.Keys(d.saved)) {
		data, u := d.saved[name], d.survey.Volume(name)
		isRequired := data.Need == api.NeedRequired && d.later[name] == api.NeedRequired && !d.isExcluded(name)
		switch {
		case !isRequired || slices.Contains(has, name):
		case u != nil:
			if why := whyNotOwn(d.survey, u, d.stack); why != "" || u.Created {
				gaps = append(gaps, gap{what: nameOf(u), why: why, remedy: howToExclude(name)})
			}
		case data.IsHomeless || d.isVolumeOfEachNode(name):
			gaps = append(gaps, homelessGap(name, data))
		}
	}
	return gaps
}

// isVolumeOfEachNode reports whether data without a record is a volume that has got no home node. Other data without
// a record has not been written yet.
func (d stackData) isVolumeOfEachNode(name string) bool {
	data := d.saved[name]
	return d.survey.Mounted(name) && data.HostPath == "" && !data.IsPerSlot && !api.IsProjectFilesName(name)
}

func howToExclude(name string) string {
	return fmt.Sprintf("run 'shoal volume update --label-add %s=never %s'", api.RestorePointsLabel, name)
}

func homelessGap(name string, data pointneeds.Data) gap {
	g := gap{what: "volume " + name, why: "it has no home node"}
	if data.HostPath != "" {
		g.what = "host path " + data.HostPath
	}
	var remedies []string
	for _, m := range data.Mounts {
		remedies = append(remedies, fmt.Sprintf("list %s in the label %s of service %s", m.Target, api.NoHomeLabel, m.Service))
	}
	g.remedy = strings.Join(remedies, ", and ")
	return g
}

// partsToRestore returns the parts of a point that a rollback gives to the stack.
func (d stackData) partsToRestore(p *api.RestorePoint) []api.PointVolume {
	return slices.DeleteFunc(slices.Clone(p.Volumes), func(part api.PointVolume) bool {
		// The leader forgets an empty host path that no service mounts. Whatever the path has now is not the stack's.
		isForgotten := d.saved[part.Name].HostPath != "" && d.survey.Volume(part.Name) == nil
		return isForgotten || d.isExcluded(part.Name)
	})
}

func namesOf(parts []api.PointVolume) (names []string) {
	for _, part := range parts {
		names = append(names, part.Name)
	}
	return names
}
