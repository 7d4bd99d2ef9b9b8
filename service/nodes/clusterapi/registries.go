package clusterapi

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// registryHost matches a host with an optional port, as in image references.
var registryHost = lazyregexp.New(`^(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::[0-9]{1,5})?$`)

// SetRegistry stores or replaces the cluster's credentials for a registry. Nodes use the new credentials for
// their next image pull. Running tasks are not replaced.
func SetRegistry(ctx context.Context, c *control.Control, l endpoint.RegistryLogin) error {
	host := api.RegistryHost(l.Host)
	switch {
	case !registryHost().MatchString(host):
		return control.Invalid("invalid registry %q: must be a host name or IP address, with an optional port", l.Host)
	case l.IdentityToken.IsZero() && (l.Username == "" || l.Password.IsZero()):
		return control.Invalid("incomplete credentials for %s: provide a user name and password, or a token", host)
	}
	auth, err := registry.EncodeAuthConfig(registry.AuthConfig{
		Username: l.Username, Password: l.Password.Reveal(), IdentityToken: l.IdentityToken.Reveal(), ServerAddress: host,
	})
	if err != nil {
		return fmt.Errorf("encode credentials for %s: %w", host, err)
	}
	if len(auth) > control.MaxAuth {
		return control.Invalid("the credentials for %s are longer than %d bytes", host, control.MaxAuth)
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		r := &api.Registry{Meta: api.Meta{ID: api.NewID()}}
		if old, ok := tx.Registries.One(store.ByName, host); ok {
			r = api.Clone(old)
		}
		r.Host, r.Username, r.Auth = host, l.Username, secret.New(auth)
		return tx.Put(r)
	})
}

// RemoveRegistry deletes the cluster's credentials for a registry.
func RemoveRegistry(ctx context.Context, c *control.Control, address string) error {
	host := api.RegistryHost(address)
	return c.Update(ctx, func(tx *store.Tx) error {
		r, ok := tx.Registries.One(store.ByName, host)
		if !ok {
			return control.NotFound(api.KindRegistry, host)
		}
		return tx.Delete(api.KindRegistry, r.ID)
	})
}

// Registries returns the registries that the cluster has credentials for, without the
// credentials.
func Registries(c *control.Control) []endpoint.RegistryInfo {
	out := []endpoint.RegistryInfo{}
	for r := range c.View().Registries.All() {
		out = append(out, endpoint.RegistryInfo{Host: r.Host, Username: r.Username, CreatedAt: r.CreatedAt, UpdatedAt: r.UpdatedAt})
	}
	return out
}
