package feature

import (
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
)

// Permits returns the access check that decides whether a caller with restricted permissions may call an API
// endpoint at all. Permissions for individual objects are checked later, when the objects are known. See
// control.Control.
func Permits(rights endpoint.Rights) control.AccessCheck {
	return func(c *control.Control) error {
		switch rights.Rule {
		case endpoint.SomeObjects:
			err := c.MayAnywhere(rights.Verb, rights.Kind)
			if err != nil && rights.OrVerb != "" && c.MayAnywhere(rights.OrVerb, rights.Kind) == nil {
				return nil
			}
			return err
		case endpoint.AllObjects:
			return c.MayEverywhere(rights.Verb, rights.Kind)
		case endpoint.Admin:
			return c.MayEverything()
		}
		return nil // Requests that are forwarded to Docker Engine (the rule endpoint.Engine) are checked later, in engine.pass.
	}
}
