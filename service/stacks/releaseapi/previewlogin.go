package releaseapi

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// makePrivate gives a new preview environment its password. An older manager would drop the password and serve the preview
// to everyone, so only a public preview can be created during an upgrade.
func makePrivate(v *store.View, p *api.StackPreview) error {
	err := v.RequireVersion(api.Version07, "the login of a new preview")
	switch {
	case err == nil:
		p.Password = secret.New(strings.ToLower(rand.Text()))
	case !slices.Contains(control.WithBranchAllowances(v, p).Allowed, api.PreviewPublic):
		return fmt.Errorf("%w; until then, %s", err, p.HowToAllowPublic())
	}
	return nil
}

// shownPreview returns a preview environment as the API shows it. Whoever may read a preview may open it, and so gets its
// password. The user's own reverse proxy does not ask for that password.
func shownPreview(v *store.View, p *api.StackPreview, hasOwnProxy bool) api.StackPreview {
	shown := control.WithBranchAllowances(v, p)
	if !shown.IsPrivate() || hasOwnProxy {
		shown.Password = secret.Value{}
	} else if cluster := v.Cluster(); cluster != nil {
		shown.LoginAt = cluster.Console()
	}
	return shown
}

// hasOwnProxy reports whether a service, such as Traefik, takes the place of the built-in reverse proxy.
func hasOwnProxy(v *store.View) bool {
	for s := range v.Services.All() {
		if len(s.WebPorts()) > 0 {
			return true
		}
	}
	return false
}
