package stack

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	dockerregistry "github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// registryTimeout limits how long "shoal up" waits for a registry to say whether an image needs credentials.
const registryTimeout = 10 * time.Second

// projectRegistryAuth returns the Options.RegistryAuth of "shoal up".
//
// Users of Docker Compose expect their "docker login" to work. But the cluster has to store the credentials of a
// service, because any node may pull its image later. So a service gets them only if its image cannot be found
// without them. Builds always get the credentials for their base images, because builds do not store them.
func projectRegistryAuth(files *stackFiles, in command.Input, stack *compose.Stack) func(context.Context, string) (string, error) {
	switch {
	case in.Bool("with-registry-auth"):
		return registry.Auth
	case in.Changed("with-registry-auth") || !registry.MayHaveLogins():
		return nil
	}
	logins := &neededLogins{files: files, stack: stack, found: map[string]string{}}
	return logins.auth
}

// neededLogins finds the user's registry credentials for the images of a stack.
type neededLogins struct {
	files *stackFiles
	stack *compose.Stack
	found map[string]string // the encoded credentials by image; "" if none are sent
	// warned is set after the first failure to read credentials, which usually has the same cause for all images.
	warned bool
}

func (l *neededLogins) auth(ctx context.Context, image string) (string, error) {
	auth, known := l.found[image]
	if known {
		return auth, nil
	}
	auth = l.userLogin(ctx, image)
	runs := func(s compose.Service) bool { return s.Spec.TaskTemplate.ContainerSpec.Image == image }
	if auth != "" && slices.ContainsFunc(l.stack.Services, runs) {
		if l.resolves(ctx, image, "") || !l.resolves(ctx, image, auth) {
			auth = ""
		} else {
			// The text names the machine, so that the warning is new for a user who would store other credentials.
			const text = `image %s is private, so deploying it from %s stores the "docker login" credentials for %s in the cluster: ` +
				`to use other credentials, run "shoal registry login %[3]s"`
			machine := cmp.Or(l.stack.Origin.Host, "this machine")
			l.files.warnOfFiles(l.stack, fmt.Sprintf(text, image, machine, api.ImageHost(image)))
		}
	}
	l.found[image] = auth
	return auth, nil
}

// userLogin returns the encoded credentials of "docker login" for an image, or "" if there are none. A broken
// credential helper must not stop a project whose images are public.
func (l *neededLogins) userLogin(ctx context.Context, image string) string {
	auth, err := registry.Auth(ctx, image)
	if err != nil {
		if !l.warned {
			l.files.warnOfFiles(l.stack, `your "docker login" credentials are not used: `+err.Error())
		}
		l.warned = true
		return ""
	}
	login, err := dockerregistry.DecodeAuthConfig(auth)
	if err != nil || login.Password+login.Auth+login.IdentityToken+login.RegistryToken == "" {
		return ""
	}
	return auth
}

// resolves reports whether the cluster finds an image in its registry, with the given credentials or with its own.
func (l *neededLogins) resolves(ctx context.Context, image, auth string) bool {
	docker, err := l.files.cli.API()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	_, err = docker.DistributionInspect(ctx, image, auth)
	return err == nil
}
