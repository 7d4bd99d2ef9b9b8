package serviceapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// PortForwardCheck returns the additional access check for forwarding a port to a task. The loopback interface of a task on
// the host network is the node's, so the caller could reach every program of the node.
func PortForwardCheck(c *control.Control, target Target, t *api.Task) control.AccessCheck {
	isHost := func(n *api.Network) bool { return n.Spec.Name == network.NetworkHost }
	v := c.View()
	for t.Shares().Network { // A sidecar is on the networks of its owner.
		owner, _ := v.Tasks.Get(t.Sidecar.Owner)
		t = cmp.Or(owner, &api.Task{})
	}
	r, isKnown := v.Revisions.Get(t.Revision)
	isIsolated := isKnown && !slices.ContainsFunc(api.PredefinedOf(&r.Spec.TaskTemplate), isHost)
	return func(now *control.Control) error {
		p := api.Privilege{Name: api.PrivilegeHostNetwork}
		if isIsolated || now.Grant().MayWith(access.PortForward, access.Services, target.Stack, p) {
			return nil
		}
		return now.MayNot("forward ports to %s, which uses the host network: an administrator can allow it with --allow %s", target, p)
	}
}

// AdmitDebug checks a debug image as if the service were updated to that image. It returns the request for the task's node,
// with the digest that the policies have checked, and the warnings of the policies.
func AdmitDebug(ctx context.Context, c *control.Control, target Target, t *api.Task, o api.DebugOptions) (r api.ToolRequest, warnings []string, err error) {
	if _, err := reference.ParseAnyReference(o.Image); err != nil {
		return r, nil, control.Invalid("invalid image %q: %v", o.Image, err)
	}
	v, s := c.View(), target.Service
	if err := c.MayDebugWith(v, target.Stack, o.Image); err != nil {
		return r, nil, err
	}
	spec := specs.Copy(s.Spec)
	container := spec.TaskTemplate.ContainerSpec
	container.Image = o.Image
	admitted, err := admission.Admit(ctx, c, v, s, &spec, container, "")
	if err != nil {
		return r, nil, err
	}
	o.Image = container.Image
	return api.ToolRequest{
		Debug:         &o,
		RegistryAuths: secret.NewAll(admission.LoginsFor(v, s, &spec, "")(o.Image)),
		PullLimit:     v.ImageLimit(t.NodeID, &spec, c.GuardsImages(v, s, &spec)),
	}, admitted.Warnings(v), nil
}
