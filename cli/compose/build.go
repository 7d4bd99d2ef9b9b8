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

	"shoal/internal/api"
)

// Build says how the image of a service is built.
type Build struct {
	// BuildOptions have a Dockerfile only if the stack file contains it.
	api.BuildOptions
	// Context is a directory, and File the Dockerfile; "" if it is inline.
	Context, File string
	Platforms     []string
	Secrets       map[string][]byte // by ID
	NoCache, Pull bool

	// Ignored is the warning for a service that is built only on request, as it has an image, too.
	Ignored string
	// Refused is why it cannot be built. That is no error while nobody tries: such files are deployed with
	// images that were built elsewhere.
	Refused error
}

// inBuild reports whether a path is below the build section of a service.
func inBuild(path string) bool {
	rest, ok := strings.CutPrefix(path, "services.")
	_, field, _ := strings.Cut(rest, ".")
	return ok && strings.HasPrefix(field, "build.")
}

// build converts the build section of a service; nil if it has none.
func (c converter) build(key string, s types.ServiceConfig) *Build {
	in, path := s.Build, "services."+key+".build"
	if in == nil {
		return nil
	}
	b := &Build{Context: in.Context, Platforms: in.Platforms, NoCache: in.NoCache, Pull: in.Pull}
	b.BuildOptions = api.BuildOptions{
		Dockerfile: in.DockerfileInline, Target: in.Target, Labels: in.Labels, NoNetwork: in.Network == "none", ShmSize: int64(in.ShmSize),
		ExtraHosts: slices.Sorted(slices.Values(in.ExtraHosts.AsList(":"))), Args: map[string]string{},
	}
	b.Ignored = c.ignoredBuild(key)
	for name, value := range in.Args {
		if value != nil {
			b.Args[name] = *value
		} else if given, ok := c.env[name]; ok {
			b.Args[name] = given
		}
	}
	wrong := c.buildFindings(key)
	refuse := func(field, text string, args ...any) {
		wrong = append(wrong, c.checker.errorAt(path+field, text, args...))
	}
	if strings.Contains(in.Context, "://") || strings.HasPrefix(in.Context, "git@") {
		refuse(".context", "%q is no directory: clone it, or deploy the repository with --git", in.Context)
	}
	if !filepath.IsAbs(b.Context) {
		b.Context = filepath.Join(c.model.WorkingDir, b.Context)
	}
	switch file := cmp.Or(in.Dockerfile, "Dockerfile"); {
	case in.DockerfileInline != "" && in.Dockerfile != "":
		refuse(".dockerfile_inline", "there is a dockerfile, too: leave one out")
	case in.DockerfileInline != "":
	case filepath.IsAbs(file):
		b.File = file
	default:
		b.File = filepath.Join(b.Context, file)
	}
	if !slices.Contains([]string{"", "default", "none"}, in.Network) {
		refuse(".network", "%q is not available to builds: it is default or none", in.Network)
	}
	for _, platform := range in.Platforms {
		if err := CheckPlatform(platform); err != nil {
			refuse(".platforms", "%q %v", platform, err)
		}
	}
	var err error
	b.Secrets, err = c.buildSecrets(path+".secrets", in.Secrets)
	b.Refused = errors.Join(append(wrong, err)...)
	return b
}

// ignoredBuild returns the warning for a service's build section that is used only on request; "" for others.
func (p *Project) ignoredBuild(key string) string {
	s, path := p.model.Services[key], "services."+key+".build"
	if s.Build == nil || s.Image == "" {
		return ""
	}
	return fmt.Sprintf("%s: %s is ignored: the service has an image; --build builds it instead", p.checker.at(path), path)
}

// IgnoredBuilds returns the warnings that a deployment without --build adds to Warnings.
func (p *Project) IgnoredBuilds() (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(p.model.Services)) {
		if text := p.ignoredBuild(key); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

// CheckPlatform returns an error if a text is no platform.
func CheckPlatform(platform string) error {
	if parts := strings.Split(platform, "/"); len(parts) < 2 || len(parts) > 3 || slices.Contains(parts, "") {
		return errors.New("must be a platform such as linux/amd64 or linux/arm/v7")
	}
	return nil
}

// buildFindings returns what the checker has against the build sections of a service and those that it extends.
func (c converter) buildFindings(key string) (wrong []error) {
	services := []string{key}
	for i := 0; i < len(services); i++ {
		for _, base := range c.checker.bases[services[i]] {
			if !slices.Contains(services, base) {
				services = append(services, base)
			}
		}
	}
	for _, f := range c.checker.findings {
		if inBuild(f.path) && slices.Contains(services, f.service()) {
			wrong = append(wrong, errors.New(f.String()))
		}
	}
	return wrong
}

func (c converter) buildSecrets(path string, uses []types.ServiceSecretConfig) (secrets map[string][]byte, wrong error) {
	secrets = map[string][]byte{}
	for _, use := range uses {
		var err error
		switch object, ok := c.model.Secrets[use.Source]; {
		case !ok:
			err = c.undefined(path, "secret", use.Source)
		case bool(object.External) || object.Driver != "":
			err = c.checker.errorAt(path, "secret %s is in the cluster, which gives it only to tasks: a build needs one with file or environment", use.Source)
		default:
			secrets[cmp.Or(use.Target, use.Source)], err = c.data("secrets."+use.Source, types.FileObjectConfig(object))
		}
		wrong = errors.Join(wrong, err)
	}
	return secrets, wrong
}

// withoutBuildSecrets leaves out the secrets that only builds use, so that the cluster does not store them.
// Those of a service with an image stay, as with docker stack deploy.
func (c converter) withoutBuildSecrets(all []swarm.SecretSpec) []swarm.SecretSpec {
	ofBuilds, ofOthers := map[string]bool{}, map[string]bool{}
	note := func(into map[string]bool, uses []types.ServiceSecretConfig) {
		for _, use := range uses {
			into[c.objectName(use.Source, types.FileObjectConfig(c.model.Secrets[use.Source]))] = true
		}
	}
	for _, services := range []types.Services{c.model.Services, c.model.DisabledServices} {
		for _, s := range services {
			if note(ofOthers, s.Secrets); s.Build != nil && s.Image == "" {
				note(ofBuilds, s.Build.Secrets)
			}
		}
	}
	return slices.DeleteFunc(all, func(s swarm.SecretSpec) bool { return ofBuilds[s.Name] && !ofOthers[s.Name] })
}
