package routeapi

import (
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// CheckLogin refuses a new login in front of a service if no user could pass it. old is nil for a new service.
func CheckLogin(v *store.View, s, old *api.Service) error {
	if !api.AsksForLogin(s.Spec.Labels) || old != nil && api.AsksForLogin(old.Spec.Labels) || consoleOf(v) != "" {
		return nil
	}
	if v.RouteLabels(s)[api.PrivatePreviewLabel] != "" {
		return nil // The preview's password takes the place of the login.
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("label %s: users log in at the console's domain, but the cluster has none: "+
		`an administrator can set it with "shoal swarm update --ui ops.example.com"`, api.LoginLabel))
}

// checkConsoleUsers refuses cluster settings in which the API or a login needs the console's domain, and there is none.
func checkConsoleUsers(v *store.View, was, is *swarm.Spec) error {
	if label := is.Labels[api.ConsoleAPILabel]; label != "" && was.Labels[api.ConsoleAPILabel] == "" {
		if err := v.RequireVersion(api.Version07, "the setting --ui-api"); err != nil {
			return err
		}
	}
	if is.Labels[api.ConsoleLabel] != "" {
		return nil
	}
	if parse.IsTrue(is.Labels[api.ConsoleAPILabel]) {
		return control.Invalid("--ui-api serves the API on the console's domain: set one with --ui, or use --ui-api=false")
	}
	if was.Labels[api.ConsoleLabel] == "" {
		return nil
	}
	for s := range v.Services.All() {
		if api.AsksForLogin(s.Spec.Labels) {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`--ui "": the users of service %s log in at the console's domain: remove its label %s first`, s.Spec.Name, api.LoginLabel))
		}
	}
	return nil
}
