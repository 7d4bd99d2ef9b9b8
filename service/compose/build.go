package compose

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Build says how the image of a service is built.
type Build struct {
	// BuildOptions.Dockerfile is set only if the stack file contains the Dockerfile inline.
	api.BuildOptions
	// Context is the directory of the build context, or its URL if Git is set. File is the path of the Dockerfile, or "" if
	// the Dockerfile is inline. Only a path within a git context is relative.
	Context, File string
	Git           *GitContext `json:",omitempty"`
	// Additional holds the additional contexts, keyed by the name that the Dockerfile uses.
	Additional map[string]BuildSource `json:",omitempty"`
	// Tags lists more names by which other services can refer to the image.
	Tags          []string `json:",omitempty"`
	Platforms     []string
	Secrets       map[string]secret.Bytes // keyed by the ID of the build secret
	NoCache, Pull bool
	// Again builds the image even if its inputs have not changed, because the cache of builds has newer layers.
	Again bool `json:",omitempty"`

	// Ignored is the warning that the build section is ignored. It is set if the service is built only with --build, and
	// otherwise runs the image that it names.
	Ignored string
	// HasNoSource is set if the build section is ignored because its Dockerfile does not exist.
	HasNoSource bool `json:",omitempty"`
	// WrittenName is the service's name in the Compose file, if the cluster does not accept that name as Service.Key.
	WrittenName string `json:",omitempty"`
	// Unselected is set for a service in Stack.Inactive whose profiles are active, but which the command does not name.
	Unselected bool `json:",omitempty"`
	// Warnings names the fields that a build ignores. Like Refused, they are reported only when a build is attempted.
	Warnings []string `json:",omitempty"`
	// Refused is the reason why the image cannot be built. It is reported only when a build is attempted,
	// because a stack file with an unsupported build section can still be deployed with images that were
	// built elsewhere.
	Refused error
}

// inBuild reports whether a field path lies inside the build section of a service.
func inBuild(path string) bool {
	rest, ok := strings.CutPrefix(path, "services.")
	_, field, _ := strings.Cut(rest, ".")
	return ok && strings.HasPrefix(field, "build.")
}

// build converts the build section of a service. It returns nil if the service has no build section.
func (c converter) build(key string, s types.ServiceConfig) *Build {
	in, path := s.Build, "services."+key+".build"
	if in == nil {
		return nil
	}
	b := &Build{Tags: in.Tags, Platforms: in.Platforms, NoCache: in.NoCache, Pull: in.Pull}
	b.BuildOptions = api.BuildOptions{
		Dockerfile: in.DockerfileInline, Target: in.Target, Labels: in.Labels, NoNetwork: in.Network == "none", ShmSize: int64(in.ShmSize),
		ExtraHosts: slices.Sorted(slices.Values(in.ExtraHosts.AsList(":"))), Args: map[string]string{},
	}
	b.Ignored = c.ignoredBuild(key, s)
	for name, value := range in.Args {
		if value != nil {
			b.Args[name] = *value
		} else if given, ok := c.env[name]; ok {
			b.Args[name] = given
		}
	}
	var wrong []error
	b.Warnings, wrong = c.buildFindings(key)
	refuse := func(field, text string, args ...any) {
		wrong = append(wrong, c.checker.errorAt(path+field, text, args...))
	}
	source, err := filesSource(c.model.WorkingDir, in.Context)
	if err != nil {
		refuse(".context", "%v", err)
	}
	b.Context, b.Git = source.Dir, source.Git
	if b.Git != nil {
		b.Context = b.Git.String()
	}
	b.Additional, err = c.additionalContexts(path+".additional_contexts", in.AdditionalContexts)
	wrong = append(wrong, err)
	switch file := cmp.Or(in.Dockerfile, "Dockerfile"); {
	case in.DockerfileInline != "" && in.Dockerfile != "":
		refuse(".dockerfile_inline", "dockerfile and dockerfile_inline cannot both be set: remove one of them")
	case in.DockerfileInline != "":
	case filepath.IsAbs(file) || b.Git != nil:
		b.File = file
	default:
		b.File = filepath.Join(b.Context, file)
	}
	if c.semantics == ComposeSemantics && s.Image != "" && c.hasNoSource(key, b) {
		b.HasNoSource = true
		b.Ignored = fmt.Sprintf("%s: %s is ignored: %s does not exist, so the service runs image %s", c.checker.at(path), path, b.File, s.Image)
	}
	switch {
	case slices.Contains([]string{"", "default", "none"}, in.Network):
	case c.semantics == ComposeSemantics:
		warning := c.checker.errorAt(path+".network", "network %q is not available to builds, so the default network is used", in.Network)
		b.Warnings = append(b.Warnings, warning.Error())
	default:
		refuse(".network", "network %q is not available to builds: use default or none", in.Network)
	}
	for _, platform := range in.Platforms {
		if err := CheckPlatform(platform); err != nil {
			refuse(".platforms", "%q %v", platform, err)
		}
	}
	secrets, err := c.buildSecrets(path+".secrets", in.Secrets)
	b.Secrets = secret.MapValues(secrets, secret.NewBytes)
	b.Refused = errors.Join(append(wrong, err)...)
	return b
}

func (c converter) additionalContexts(path string, values types.Mapping) (sources map[string]BuildSource, wrong error) {
	if len(values) == 0 {
		return nil, nil
	}
	if len(values) > api.MaxAdditionalContexts {
		return nil, c.checker.errorAt(path, "%d contexts are too many: the limit is %d", len(values), api.MaxAdditionalContexts)
	}
	sources = map[string]BuildSource{}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		source, err := c.additionalSource(values[name])
		if err != nil {
			wrong = errors.Join(wrong, c.checker.errorAt(path+"."+name, "%v", err))
		}
		sources[name] = source
	}
	return sources, wrong
}

// inactiveBuilds returns the services that have a build section and are in no active profile.
func (c converter) inactiveBuilds() (services []Service) {
	for _, key := range slices.Sorted(maps.Keys(c.model.DisabledServices)) {
		if s := c.model.DisabledServices[key]; s.Build != nil {
			service := Service{Key: key, Build: c.build(key, s)}
			service.Spec.Name, service.Spec.Labels = scope(c.stack, key), map[string]string{LabelImage: s.Image}
			service.Spec.TaskTemplate.Placement = &swarm.Placement{}
			if s.Deploy != nil { // The constraints decide which nodes may get the files and secrets of the build.
				service.Spec.TaskTemplate.Placement.Constraints = s.Deploy.Placement.Constraints
			}
			services = append(services, service)
		}
	}
	return services
}

// ignoredBuild returns the warning that a service's build section is ignored without --build, or "" if it is used.
func (p *Project) ignoredBuild(key string, s types.ServiceConfig) string {
	path := "services." + key + ".build"
	prefersRegistry := !slices.Contains([]string{"", "build", "never", "missing", "if_not_present"}, s.PullPolicy)
	switch {
	case s.Build == nil || s.Image == "":
	case p.semantics == SwarmSemantics:
		return fmt.Sprintf("%s: %s is ignored: the service has an image; use --build to build the image instead, or deploy with \"shoal up\"",
			p.checker.at(path), path)
	case prefersRegistry:
		return fmt.Sprintf("%s: %s is ignored: pull_policy is %s; use --build to build the image instead", p.checker.at(path), path, s.PullPolicy)
	}
	return ""
}

// hasNoSource reports whether a Compose file was copied without the source of a build. That is not so for a service that runs a
// build: its checkout is incomplete, and a registry may have a stranger's image under its name.
func (c converter) hasNoSource(key string, b *Build) bool {
	if b.File == "" || b.Git != nil || c.disk.none || c.disk.isFile(b.File) {
		return false
	}
	deployed := c.disk.inputs.deployedContainer(c.deployedName(c.stack, key))
	return deployed == nil || !api.IsBuilt(deployed.Image)
}

// IgnoredBuilds returns a warning for each build section that is ignored because its service also names an
// image. A deployment without --build adds these warnings to Warnings.
func (p *Project) IgnoredBuilds() (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(p.model.Services)) {
		if text := p.ignoredBuild(key, p.model.Services[key]); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

// CheckPlatform returns an error if the string is not a platform of the form os/arch or os/arch/variant.
func CheckPlatform(platform string) error {
	if parts := strings.Split(platform, "/"); len(parts) < 2 || len(parts) > 3 || slices.Contains(parts, "") {
		return errors.New("must be a platform such as linux/amd64 or linux/arm/v7")
	}
	return nil
}

// buildFindings returns the problems that the checker found in the build section of a service and in the
// build sections of the services that it extends.
func (c converter) buildFindings(key string) (warnings []string, wrong []error) {
	services := []string{key}
	for i := 0; i < len(services); i++ {
		for _, base := range c.checker.bases[services[i]] {
			if !slices.Contains(services, base) {
				services = append(services, base)
			}
		}
	}
	for _, f := range c.checker.findings {
		switch {
		case !inBuild(f.path) || !slices.Contains(services, f.service()):
		case f.support == Refused:
			wrong = append(wrong, errors.New(f.String()))
		default:
			warnings = append(warnings, f.String())
		}
	}
	return warnings, wrong
}

func (c converter) buildSecrets(path string, uses []types.ServiceSecretConfig) (secrets map[string][]byte, wrong error) {
	secrets = map[string][]byte{}
	for _, use := range uses {
		var err error
		switch object, ok := c.model.Secrets[use.Source]; {
		case !ok:
			err = c.undefined(path, "secret", use.Source)
		case bool(object.External) || object.Driver != "" && object.Driver != commandDriver:
			err = c.checker.errorAt(path, "secret %s is stored in the cluster and is available only to tasks: "+
				"a build secret must be defined with file or environment", use.Source)
		default:
			if object.Environment != "" {
				c.disk.inputs.use(object.Environment) // The client sends the value to the build.
			}
			secrets[cmp.Or(use.Target, use.Source)], err = c.data("secrets."+use.Source, types.FileObjectConfig(object))
		}
		wrong = errors.Join(wrong, err)
	}
	return secrets, wrong
}

// withoutBuildSecrets removes the secrets that only builds use from the list, so that the cluster does not
// store them. Under SwarmSemantics, the build secrets of a service that also names an image are kept, as with docker
// stack deploy.
func (c converter) withoutBuildSecrets(all []swarm.SecretSpec) []swarm.SecretSpec {
	ofBuilds, ofOthers := map[string]bool{}, map[string]bool{}
	note := func(into map[string]bool, uses []types.ServiceSecretConfig) {
		for _, use := range uses {
			into[c.objectName(use.Source, types.FileObjectConfig(c.model.Secrets[use.Source]))] = true
		}
	}
	for _, services := range []types.Services{c.model.Services, c.model.DisabledServices} {
		for _, s := range services {
			if note(ofOthers, s.Secrets); s.Build != nil && (s.Image == "" || c.semantics == ComposeSemantics) {
				note(ofBuilds, s.Build.Secrets)
			}
		}
	}
	return slices.DeleteFunc(all, func(s swarm.SecretSpec) bool { return ofBuilds[s.Name] && !ofOthers[s.Name] })
}
