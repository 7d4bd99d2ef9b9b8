package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/imagerefs"
	"github.com/shoal-cluster/shoal/service/compose"
)

// This file decides which services get a built image. It does no I/O.

// wantedBuilds returns the services whose own build section is used, and warns about build sections that are ignored.
func (d *imageBuilder) wantedBuilds() (builds []*imageBuild, wrong error) {
	for i := range d.stack.Services {
		s := &d.stack.Services[i]
		switch name := s.Spec.Name; {
		case s.Build == nil:
		case !d.usesBuildSection(s):
			d.warnOfFiles(s.Build.Ignored)
		case d.Options.Build.ReadFiles || d.Options.Build.Never:
			builds = append(builds, d.newBuild(s))
		case s.Spec.Labels[compose.LabelImage] != "" && !d.Options.Build.All:
			d.warn(fmt.Sprintf("service %s is not built, because there are no files to build from: it runs image %s", name, s.Spec.Labels[compose.LabelImage]))
		case d.stack.Source == "":
			wrong = errors.Join(wrong, d.stack.ErrorAt("build", name, "service %s cannot be built from here, because local files "+
				"are not available: specify an image, or use \"shoal stack deploy\"", name))
		default:
			wrong = errors.Join(wrong, d.stack.ErrorAt("build", name, "service %s cannot be built: %s has no files to build from", name, d.stack.Source))
		}
	}
	return builds, wrong
}

func (d *imageBuilder) usesBuildSection(s *compose.Service) bool {
	if s.Build.HasNoSource && d.Options.Build.OnlyWithSource {
		return false
	}
	return s.Build.Ignored == "" || d.Options.Build.All
}

func (d *imageBuilder) newBuild(s *compose.Service) *imageBuild {
	b := &imageBuild{
		Build:   api.Clone(s.Build),
		key:     writtenName(s),
		spec:    &s.Spec,
		subject: api.BuildSubject{Stack: d.stack.Name, Service: s.Spec.Name, Constraints: s.Spec.TaskTemplate.Placement.Constraints},
	}
	b.NoCache = b.NoCache || d.Options.Build.NoCache
	b.Again = b.Again || d.Options.Build.Always
	b.Pull = b.Pull || d.Options.Build.Pull
	for _, name := range d.imageNames(s) {
		b.names = append(b.names, imagerefs.Key(name))
	}
	return b
}

// writtenName returns the name by which the Compose file and its Dockerfiles know a service with a build section.
func writtenName(s *compose.Service) string { return cmp.Or(s.Build.WrittenName, s.Key) }

// imageNames returns the names that Docker Compose would give to the image that it builds for a service.
func (d *imageBuilder) imageNames(s *compose.Service) []string {
	names := slices.Clone(s.Build.Tags)
	if image := s.Spec.Labels[compose.LabelImage]; image != "" {
		return append(names, image)
	}
	if d.stack.Semantics != compose.ComposeSemantics {
		return names
	}
	project := d.stack.Name
	if d.Preview != nil { // The files name the original project.
		project = d.Preview.Of
	}
	return append(names, strings.ToLower(project+"-"+writtenName(s)))
}

// inactiveBuilds returns the builds of the services that are not deployed. They run only if another service needs them.
func (d *imageBuilder) inactiveBuilds() (builds []*imageBuild) {
	if !d.Options.Build.ReadFiles {
		return nil
	}
	for _, s := range d.stack.Inactive {
		image := s.Spec.Labels[compose.LabelImage]
		s.Spec.Labels = map[string]string{compose.LabelImage: image}
		placement := &swarm.Placement{Constraints: s.Spec.TaskTemplate.Placement.Constraints}
		s.Spec.TaskTemplate = swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}, Placement: placement}
		if d.usesBuildSection(&s) {
			b := d.newBuild(&s)
			b.isInactive = true
			builds = append(builds, b)
		}
	}
	return builds
}

// inheritConstraints makes a service that is not deployed build on the nodes of a service that needs its image. Its own
// constraints take precedence, because its files and build secrets must reach no other node.
func (b *imageBuild) inheritConstraints(constraints []string) {
	if len(b.subject.Constraints) == 0 {
		b.subject.Constraints = constraints
	}
}

// withOwners adds the builds whose images the deployed services name, if a command such as "shoal up worker" has left
// their own services out. A service in an inactive profile does not count: it is often a variant for development.
func (d *imageBuilder) withOwners(builds, inactive []*imageBuild) []*imageBuild {
	unselected := slices.DeleteFunc(slices.Clone(inactive), func(b *imageBuild) bool { return !b.Unselected })
	for _, s := range d.stack.Services {
		name := imagerefs.Key(s.Spec.Labels[compose.LabelImage])
		if owner := buildOfImage(unselected, name); owner != nil && buildOfImage(builds, name) == nil {
			owner.inheritConstraints(s.Spec.TaskTemplate.Placement.Constraints)
			builds = append(builds, owner)
		}
	}
	return builds
}

// buildOfImage returns the first build whose image has a name, or nil.
func buildOfImage(builds []*imageBuild, name string) *imageBuild {
	for _, b := range builds {
		if slices.Contains(b.names, name) {
			return b
		}
	}
	return nil
}

// buildsOfUsers returns a build for each service that is not built itself, but names the image of a service that is.
func (d *imageBuilder) buildsOfUsers(builds []*imageBuild) (users []*imageBuild) {
	for i := range d.stack.Services {
		s := &d.stack.Services[i]
		name := imagerefs.Key(s.Spec.Labels[compose.LabelImage])
		owner := buildOfImage(builds, name)
		isBuilt := slices.ContainsFunc(builds, func(b *imageBuild) bool { return b.spec == &s.Spec })
		switch {
		case owner == nil || isBuilt:
		case s.Spec.Labels[api.FollowLabel] != "":
			d.warnOfFiles(fmt.Sprintf("service %s runs image %s from its registry, not the build of %s, because it has the label %s",
				s.Spec.Name, name, owner.spec.Name, api.FollowLabel))
		default:
			d.warnIfAmbiguous(builds, owner, name, s.Spec.Name)
			user := api.Clone(owner)
			user.Build = api.Clone(owner.Build)
			user.spec, user.owner, user.isInactive = &s.Spec, owner, false
			user.subject = api.BuildSubject{Stack: d.stack.Name, Service: s.Spec.Name, Constraints: s.Spec.TaskTemplate.Placement.Constraints}
			users = append(users, user)
		}
	}
	return users
}

func (d *imageBuilder) warnIfAmbiguous(builds []*imageBuild, chosen *imageBuild, name, user string) {
	for _, other := range builds {
		if slices.Contains(other.names, name) && !other.sameRecipe(chosen) {
			d.warnOfFiles(fmt.Sprintf("services %s and %s build different images named %s, and %s gets the build of %[1]s: give them different names",
				chosen.spec.Name, other.spec.Name, name, user))
			return
		}
	}
}

// buildGroups combines the builds that would give the same image. Each group comes after those of its bases, if the
// builds are in such an order.
func buildGroups(builds []*imageBuild) (groups [][]*imageBuild) {
	for _, b := range builds {
		i := slices.IndexFunc(groups, func(group []*imageBuild) bool {
			return group[0].sameRecipe(b) && slices.Equal(group[0].plan.Platforms, b.plan.Platforms)
		})
		if i < 0 {
			groups = append(groups, []*imageBuild{b})
		} else {
			groups[i] = append(groups[i], b)
		}
	}
	return groups
}

// serviceToBuild returns the member of a group for which the image is built. A deployed service is best, because its spec
// keeps the proof for the next deployment. A service that only names the image must not move the build to other nodes.
func serviceToBuild(group []*imageBuild) *imageBuild {
	for _, b := range group {
		movesBuild := b.owner != nil && !slices.Equal(b.owner.subject.Constraints, b.subject.Constraints)
		if !b.isInactive && !movesBuild {
			return b
		}
	}
	return group[0]
}

// keepEarlierBuilds sets the images for a deployment that must not build. A service keeps its last build, as it would
// keep the local image with Docker Compose. A service that does not run a build gets the image that it names.
func (d *imageBuilder) keepEarlierBuilds(builds []*imageBuild, services []swarm.Service) (wrong error) {
	running, otherImages := map[string]*swarm.ServiceSpec{}, map[string]string{}
	for i := range services {
		switch spec := &services[i].Spec; {
		case runsPlannedBuild(spec, api.BuildPlan{}) && spec.TaskTemplate.Placement != nil:
			running[spec.Name] = spec
		case spec.TaskTemplate.ContainerSpec != nil:
			otherImages[spec.Name], _, _ = strings.Cut(spec.TaskTemplate.ContainerSpec.Image, "@")
		}
	}
	for _, b := range slices.Concat(builds, d.buildsOfUsers(builds)) {
		switch name := b.spec.Name; {
		case running[name] != nil:
			CopyBuiltImage(b.spec, *running[name])
		case b.owner != nil && running[b.owner.spec.Name] != nil:
			CopyBuiltImage(b.spec, *running[b.owner.spec.Name])
		case b.spec.Labels[compose.LabelImage] != "":
		case otherImages[name] != "":
			// The service's label may still name its last build, but anyone who may update the service can write that label.
			wrong = errors.Join(wrong, d.stack.ErrorAt("build", name, "service %s has no build to keep, because it now runs image %s: "+
				"deploy it without --no-build", name, otherImages[name]))
		default:
			wrong = errors.Join(wrong, d.stack.ErrorAt("build", name, "service %s has no image and has never been built: deploy it without --no-build", name))
		}
	}
	return wrong
}
