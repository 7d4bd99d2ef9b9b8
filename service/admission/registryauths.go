package admission

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// Credentials returns the credentials by registry that a service can use once it has a spec. old is nil
// for a new service. auth is the client's X-Registry-Auth header; "" for none.
func Credentials(v *store.View, old *api.Service, spec *swarm.ServiceSpec, auth string) map[string]secret.Value {
	known := map[string]secret.Value{}
	for _, s := range relatives(v, old, spec) {
		maps.Copy(known, s.AuthsByRegistry())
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

// relatives returns the services whose credentials a service may use, since no client can read them
// to send them again. The last ones take precedence.
func relatives(v *store.View, old *api.Service, spec *swarm.ServiceSpec) (out []*api.Service) {
	if old == nil { // a new version beside a service uses those of the present one
		if stable, ok := v.Services.One(store.ByName, spec.Labels[api.CanaryOfLabel]); ok {
			out = append(out, stable)
		}
		return out
	}
	if !slices.Equal(api.ImagesOf(spec), api.ImagesOf(&old.Spec)) { // it may take over those of its new version
		out = slices.AppendSeq(out, v.Services.By(store.ByCanary, old.Spec.Name))
	}
	return append(out, old)
}

// givenFor returns the registry that credentials were given for: that of the first image, unless they
// name the server of another one. Docker's clients and shoal's name it; with a rollback, shoal's sends
// the login for the image that is to be replaced. Others name no server, or any.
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
