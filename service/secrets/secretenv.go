package secrets

import (
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// checkVariables refuses new data for a secret if a service that would get it has the secret as a variable, and the
// data cannot be one.
func checkVariables(c *control.Control, f *api.File, data []byte, movers Movers) error {
	if f.Of != api.KindSecret {
		return nil
	}
	v := c.View()
	ids, replaced := map[string]bool{}, map[string][]byte{}
	for version := range v.Files(f.Of).By(store.ByVersion, f.Spec.Name) {
		ids[version.ID], replaced[version.ID] = true, data
	}
	stack := f.Spec.Labels[api.StackLabel]
	for s := range v.Services.All() {
		stays := movers == MoveOthers && stack != "" && s.Spec.Labels[api.StackLabel] == stack
		if stays || !usesVersion(&s.Spec, f.Of, ids) || !inScope(v, s, f) {
			continue
		}
		err := serviceapi.CheckSecretValues(v, &s.Spec, replaced)
		if err == nil {
			continue
		}
		if _, isVisible := c.Visible().Services.Get(s.ID); isVisible {
			return fmt.Errorf("service %s: %w", s.Spec.Name, err)
		}
		return control.Invalid("a service of another stack uses secret %s as a variable, "+
			"so its data must be UTF-8 text of less than 128 KiB, without NUL bytes", f.Spec.Name)
	}
	return nil
}
