package releaseapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/internal/api"
	"shoal/service/releases"
	"shoal/service/specs"
)

// changeKinds is a set of the ways in which two states of a stack differ. Steps of an autoscaler, restarts, and
// stopping a service are in none: no rollback takes them back.
type changeKinds uint8

const (
	scaled    changeKinds = 1 << iota // the number of replicas
	followed                          // a newer image, by shoal.follow
	reordered                         // depends_on
	changed                           // everything else
)

// change is how one object differs.
type change struct {
	service string // "" for a secret or config
	kinds   changeKinds
	text    string // for the history
}

func kindsOf(changes []change) (all changeKinds) {
	for _, c := range changes {
		all |= c.kinds
	}
	return all
}

// compare returns how a stack has changed from one state to another. A secret or config that only one of them has is
// no change by itself: deployments never remove any.
func compare(stack string, was, is *releases.State) (out []change) {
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
	return out
}

// compareService returns how a service has changed, in words without values that may be secrets.
func compareService(was, is *releases.Service) (kinds changeKinds, words []string) {
	a, b := essentials(was.Spec), essentials(is.Spec)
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
	if !specs.Same(a, b) {
		kinds, words = kinds|changed, append(words, specChanges(&a, &b)...)
	}
	return kinds, words
}

// essentials returns a copy of a spec with all defaults, and without what is no change.
func essentials(s swarm.ServiceSpec) swarm.ServiceSpec {
	s = specs.Copy(specs.WithDefaults(s))
	s.TaskTemplate.ForceUpdate = 0
	s.Labels = api.SetStopped(s.Labels, false)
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
		return []string{"name of the image"} // only in the stack's file
	}
	return words
}

// Limits of the texts in a release, which shares a raft entry with its last chunk.
const (
	maxChanges = 30
	maxText    = 500
)

// describe returns the changes for the history.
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
