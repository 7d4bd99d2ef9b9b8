package admission

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Credentials returns the registry credentials that a service can use after it gets the given spec, keyed by
// registry. old is nil for a new service. auth is the client's X-Registry-Auth header, or "" if there is
// none.
func Credentials(v *store.View, old *api.Service, spec *swarm.ServiceSpec, auth string) map[string]secret.Value {
	known := map[string]secret.Value{}
	for _, s := range relatives(v, old, spec) {
		maps.Copy(known, s.RegistryAuths)
	}
	if auth == "" {
		return known
	}
	images := api.ImagesOf(spec)
	if old != nil {
		images = append(images, api.ImagesOf(&old.Spec)...)
	}
	if host := givenFor(auth, images); host != "" {
		known[host] = secret.New(auth)
	}
	return known
}

// relatives returns the services whose stored registry credentials a service may reuse. Reuse is needed
// because clients cannot read stored credentials in order to send them again. Later entries take precedence.
func relatives(v *store.View, old *api.Service, spec *swarm.ServiceSpec) (out []*api.Service) {
	if old == nil { // A new canary uses the credentials of its stable service.
		if stable, ok := v.Services.One(store.ByName, spec.Labels[api.CanaryOfLabel]); ok {
			out = append(out, stable)
		}
		return out
	}
	// A service whose images change may take over the credentials of its canary.
	if !slices.Equal(api.ImagesOf(spec), api.ImagesOf(&old.Spec)) {
		out = slices.AppendSeq(out, v.Services.By(store.ByCanary, old.Spec.Name))
	}
	return append(out, old)
}

// givenFor returns the registry that credentials are meant for. This is the first image's registry, unless
// the credentials name the registry of another of the images. The Docker and shoal clients name the registry.
// For a rollback, the shoal client sends the login for the image that is being replaced. Other clients name
// no registry or an arbitrary one.
func givenFor(auth string, images []string) string {
	var hosts []string
	for _, image := range images {
		hosts = append(hosts, api.ImageHost(image))
	}
	var login struct{ ServerAddress string }
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(auth, "="))
	if err == nil && json.Unmarshal(raw, &login) == nil && login.ServerAddress != "" {
		if host := api.RegistryHost(login.ServerAddress); slices.Contains(hosts, host) {
			return host
		}
	}
	if len(hosts) == 0 {
		return ""
	}
	return hosts[0]
}
