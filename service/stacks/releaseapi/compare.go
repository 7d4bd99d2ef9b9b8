package releaseapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// changeKinds is a bit set of the kinds of differences between two states of a stack. Autoscaling, restarts
// and stopping a service do not count as differences, so a rollback never reverts them.
type changeKinds uint8

const (
	scaled    changeKinds = 1 << iota // the number of replicas changed
	followed                          // an automatic image update (shoal.follow) changed the image
	reordered                         // depends_on changed
	adopted                           // the leader has added the mount of a volume that the tasks already use
	changed                           // any other change

	anyChange = scaled | followed | adopted | changed // depends_on changes only in deployments
)

// change describes how one service, secret or config differs between two states of a stack.
type change struct {
	service string // the service's name, or "" if a secret or config changed
	kinds   changeKinds
	text    string // description shown in the release history
}

func kindsOf(changes []change) (all changeKinds) {
	for _, c := range changes {
		all |= c.kinds
	}
	return all
}

// compare returns the changes between two states of a stack. A secret or config that exists in only one of
// the states does not count as a change, because deployments never remove secrets or configs.
func compare(stack string, was, is *releases.State) (out []change) {
	was, is = withoutServicesForRun(was), withoutServicesForRun(is)
	short := func(name string) string { return strings.TrimPrefix(name, stack+"_") }
	for i := range is.Services {
		s := &is.Services[i]
		if old := was.Service(s.Name); old == nil {
			out = append(out, change{s.Name, changed, "+" + short(s.Name)})
		} else if kinds, words := compareService(old, s); kinds != 0 {
			out = append(out, change{s.Name, kinds, short(s.Name) + ": " + strings.Join(words, ", ")})
		}
	}
	for _, s := range was.Services {
		if is.Service(s.Name) == nil {
			out = append(out, change{s.Name, changed, "-" + short(s.Name)})
		}
	}
	had := map[string]string{}
	for _, f := range was.Files {
		had[string(f.Kind)+" "+f.Name] = f.ID
	}
	for _, f := range is.Files {
		if id := had[string(f.Kind)+" "+f.Name]; id != "" && id != f.ID {
			out = append(out, change{"", changed, fmt.Sprintf("%s %s: version %d", f.Kind, short(f.Name), f.Version)})
		}
	}
	if names := variableapi.ChangedBetween(was.Sources, is.Sources); len(names) > 0 && len(was.Services) > 0 {
		out = append(out, change{"", changed, "variables: " + strings.Join(names, ", ")})
	}
	return out
}

// serviceChanges is like compare, but leaves out the variables, which have an effect only through services.
func serviceChanges(stack string, was, is *releases.State) changeKinds {
	same := *is
	same.Sources = was.Sources
	return kindsOf(compare(stack, was, &same))
}

// compareService returns the kinds of changes between two versions of a service, and short descriptions of
// the changes. The descriptions omit values that may be secret.
func compareService(was, is *releases.Service) (kinds changeKinds, words []string) {
	a, b := comparableSpec(was.Spec), comparableSpec(is.Spec)
	if !slices.Equal(was.After, is.After) {
		kinds, words = reordered, []string{"depends_on"}
	}
	if a.Mode.Replicated != nil && b.Mode.Replicated != nil {
		if from, to := api.Replicas(a.Mode), api.Replicas(b.Mode); from != to && b.Labels[api.AutoscaleLabel] == "" {
			kinds, words = kinds|scaled, append(words, fmt.Sprintf("replicas %d -> %d", from, to))
		}
		b.Mode = a.Mode
	}
	x, y := a.TaskTemplate.ContainerSpec, b.TaskTemplate.ContainerSpec
	switch {
	case x.Image != y.Image && is.Followed:
		kinds, words = kinds|followed, append(words, "image "+x.Image+" -> "+y.Image)
		y.Image = x.Image
	case x.Image == y.Image && len(was.Images.IDs) > 0 && len(is.Images.IDs) > 0 && !slices.Equal(was.Images.IDs, is.Images.IDs):
		kinds, words = kinds|changed, append(words, "another build of "+y.Image)
	}
	switch {
	case specs.Same(a, b):
	case specs.Same(a, withoutAdopted(b, a)):
		kinds, words = kinds|adopted, append(words, "a volume for the image's VOLUME")
	default:
		kinds, words = kinds|changed, append(words, specChanges(&a, &b)...)
	}
	return kinds, words
}

// withoutAdopted returns a spec without the mounts for VOLUME paths that an earlier spec does not have.
func withoutAdopted(spec, earlier swarm.ServiceSpec) swarm.ServiceSpec {
	var mounts []mount.Mount
	for _, m := range specs.MountsOf(&spec) {
		labels := api.MountLabels(m)
		_, wasMounted := api.MountAt(&earlier, m.Target)
		if wasMounted || labels[api.KeptVolumeLabel] == "" && labels[api.ImageVolumeLabel] == "" {
			mounts = append(mounts, m)
		}
	}
	return api.WithMounts(spec, mounts)
}

// comparableSpec returns a copy of a service spec for comparison. The copy has all defaults filled in, and omits
// the force-update counter, the stopped label and the build receipt, which do not count as changes.
func comparableSpec(s swarm.ServiceSpec) swarm.ServiceSpec {
	s = specs.Copy(specs.WithDefaults(s))
	s.TaskTemplate.ForceUpdate = 0
	s.Labels = api.WithoutBookkeeping(api.SetStopped(s.Labels, false))
	return s
}

func specChanges(a, b *swarm.ServiceSpec) []string {
	words := specs.Changes(a, b)
	more := specs.NameChanges("label ", a.Labels, b.Labels, api.StackImageLabel)
	if !specs.Same(a.EndpointSpec, b.EndpointSpec) {
		more = append(more, "published ports")
	}
	for _, w := range append(more, specs.FieldChanges(*a, *b, "Annotations", "TaskTemplate", "EndpointSpec")...) {
		if !slices.Contains(words, w) {
			words = append(words, w)
		}
	}
	if len(words) == 0 {
		return []string{"name of the image"} // only the image name as written in the stack file has changed
	}
	return words
}

// These constants limit the size of the descriptions in a release, because the release is stored in the same
// raft entry as its last data chunk.
const (
	maxChanges = 30
	maxText    = 500
)

// describe returns the descriptions of the changes for the release history.
func describe(changes []change) (out []string) {
	for _, c := range changes[:min(len(changes), maxChanges)] {
		out = append(out, shorten(c.text))
	}
	if n := len(changes) - maxChanges; n > 0 {
		out = append(out, fmt.Sprintf("%d more", n))
	}
	return out
}

func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}
