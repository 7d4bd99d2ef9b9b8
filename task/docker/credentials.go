package docker

import (
	"slices"
	"strings"

	"shoal/internal/api"
	"shoal/internal/secret"
)

// credentials returns the credentials to try at an image's registry, in order. The
// cluster's come first, because they are kept up to date. Those sent with the service
// may have expired, but may also be the only ones that can read this image.
func credentials(a *api.Assignment) []string {
	return useful(a.ClusterAuth.Reveal(), a.RegistryAuth.Reveal())
}

// mountCredentials is credentials for an image that the container mounts.
func mountCredentials(a *api.Assignment, image string) []string {
	return useful(append([]string{""}, secret.RevealAll(a.MountAuths[api.ImageHost(image)])...)...)
}

// useful returns the credentials that differ and are any. If there are none, the last one remains: an
// image may need no login.
func useful(auths ...string) (out []string) {
	for _, auth := range auths {
		if auth != "" && auth != noCredentials && !slices.Contains(out, auth) {
			out = append(out, auth)
		}
	}
	if out == nil {
		return auths[len(auths)-1:]
	}
	return out
}

// noCredentials is what clients send when they are not logged in: {}.
const noCredentials = "e30="

// refusedLogin reports whether a pull failed because of its credentials. Registries and
// engines have no common error for that.
func refusedLogin(err error) bool {
	text := strings.ToLower(err.Error())
	for _, word := range []string{"unauthorized", "no basic auth", "authentication required", "denied", "forbidden"} {
		if strings.Contains(text, word) {
			return true
		}
	}
	return false
}
