package clusterapi

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/docker/docker/api/types/registry"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/secret"
)

// Login is a registry with the cluster's credentials for it.
type Login struct {
	Host                    string
	Username                string
	Password, IdentityToken secret.Value
}

// RegistryInfo is the public part of a Login.
type RegistryInfo struct {
	Host                 string
	Username             string
	CreatedAt, UpdatedAt time.Time
}

// registryHost matches a host with an optional port, as in image references.
var registryHost = regexp.MustCompile(`^(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::[0-9]{1,5})?$`)

// SetRegistry stores or replaces the cluster's credentials for a registry. Nodes use
// them from their next pull on; no task is replaced.
func SetRegistry(ctx context.Context, c *control.Control, l Login) error {
	host := api.RegistryHost(l.Host)
	switch {
	case !registryHost.MatchString(host):
		return control.Invalid("invalid registry %q: must be a host, with a port if need be", l.Host)
	case l.IdentityToken.IsZero() && (l.Username == "" || l.Password.IsZero()):
		return control.Invalid("credentials for %s: user name and password, or a token, must be given", host)
	}
	auth, err := registry.EncodeAuthConfig(registry.AuthConfig{
		Username: l.Username, Password: l.Password.Reveal(), IdentityToken: l.IdentityToken.Reveal(), ServerAddress: host,
	})
	if err != nil {
		return fmt.Errorf("encode credentials for %s: %w", host, err)
	}
	if len(auth) > control.MaxAuth {
		return control.Invalid("credentials for %s: longer than %d bytes", host, control.MaxAuth)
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
func Registries(c *control.Control) []RegistryInfo {
	out := []RegistryInfo{}
	for r := range c.View().Registries.All() {
		out = append(out, RegistryInfo{Host: r.Host, Username: r.Username, CreatedAt: r.CreatedAt, UpdatedAt: r.UpdatedAt})
	}
	return out
}
