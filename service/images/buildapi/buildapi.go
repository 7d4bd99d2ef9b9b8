// Package buildapi implements the build operations of the cluster API. It decides who may build, for which
// platforms, and on which node. The operations store nothing: a built image becomes part of the cluster state
// only through the service that runs it.
package buildapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Allowed returns the access check for building a service's image. A caller may build the image if they may
// deploy the service.
func Allowed(s api.BuildSubject) control.AccessCheck {
	return func(c *control.Control) error {
		verb := access.Create
		if existing(c.View(), s) != nil {
			verb = access.Update
		}
		return c.May(verb, access.Services, s.Service, s.Stack)
	}
}

// existing returns the service that a build is for, or nil if the build's stack has no service with that name.
func existing(v *store.View, s api.BuildSubject) *api.Service {
	if found, ok := v.Services.One(store.ByName, s.Service); ok && orchestrator.StackOf(v, found.Spec.Labels) == s.Stack {
		return found
	}
	return nil
}

func validate(c *control.Control, s api.BuildSubject) error {
	switch {
	case len(s.Service) > control.MaxNameLen || !control.ServiceName.MatchString(s.Service):
		return control.Invalid(
			"service %q: a name has at most %d letters, digits, - and _, and begins and ends with a letter or digit",
			s.Service,
			control.MaxNameLen,
		)
	case s.Stack == "" || !strings.HasPrefix(s.Service, s.Stack+"_"):
		return control.Invalid("service %s does not have the name prefix of stack %q", s.Service, s.Stack)
	case c.Builders == nil:
		return control.Unsupported("builds are")
	}
	return nil
}

// Plan returns the platforms that a service's image must be built for, and information about its current
// image. It fails if no node could build the image.
func Plan(ctx context.Context, c *control.Control, q api.BuildQuestion) (plan api.BuildPlan, err error) {
	if err := validate(c, q.BuildSubject); err != nil {
		return plan, err
	}
	if err := c.May(access.Read, access.Services, q.Service, q.Stack); err != nil {
		return plan, err
	}
	plan.SupportsBases = true
	v := c.View()
	nodes, err := buildersOf(v, q.Constraints)
	if err != nil {
		return plan, err
	}
	if plan.Platforms, plan.Skipped, err = platforms(nodes, q.Platforms); err != nil {
		return plan, err
	}
	if q.FormerService != "" {
		err = describeFormerImage(ctx, c, v, q, &plan)
	} else if r := lastDeployed(v, q.BuildSubject); r != nil {
		describeImage(ctx, c, v, q.BuildSubject, r, &plan)
	}
	return plan, err
}

// describeFormerImage adds the build of another service of the stack to a plan. If its receipts are valid, the plan has
// receipts for the new name, so the caller needs the right to build for both services.
func describeFormerImage(ctx context.Context, c *control.Control, v *store.View, q api.BuildQuestion, plan *api.BuildPlan) error {
	former := api.BuildSubject{Stack: q.Stack, Service: q.FormerService}
	if err := cmp.Or(validate(c, former), Allowed(former)(c), Allowed(q.BuildSubject)(c)); err != nil {
		return err
	}
	if r := lastDeployed(v, former); r != nil {
		describeImage(ctx, c, v, former, r, plan)
	}
	for i, r := range plan.Receipts {
		plan.Receipts[i] = signerOf(v, q.BuildSubject).receipt(plan.Inputs, r.Platform, r.ID)
	}
	return nil
}

// lastDeployed returns the spec and the images that a service has, or had when "down" removed it, or nil.
func lastDeployed(v *store.View, subject api.BuildSubject) *api.Revision {
	if s := existing(v, subject); s != nil {
		r, ok := v.Revisions.Get(s.Revision)
		if !ok {
			return nil
		}
		return &api.Revision{Spec: s.Spec, Images: r.Images}
	}
	for _, s := range releases.DownServices(v, subject.Stack) {
		if s.Name == subject.Service {
			return &api.Revision{Spec: s.Spec, Images: s.Images}
		}
	}
	return nil
}

// describeImage adds information about a service's currently deployed build to a build plan.
func describeImage(ctx context.Context, c *control.Control, v *store.View, subject api.BuildSubject, r *api.Revision, plan *api.BuildPlan) {
	image := specs.ImageOf(&r.Spec)
	// If the image has a digest, the digest determines which image runs, not the image IDs in the revision.
	if c.Images == nil || !api.IsBuilt(image) || strings.Contains(image, "@") {
		return
	}
	plan.Image, plan.IDs = image, r.Images.IDs
	record := api.BuildRecordOf(r.Spec.Labels)
	if signerOf(v, subject).proves(record, plan.IDs, plan.Platforms) {
		plan.Inputs, plan.Receipts = record.Hash(), record.Receipts
		plan.Held = held(v, c.Images.NodeImages(ctx, image, plan.IDs), plan.Platforms)
	}
}

// held reports whether, for each platform, some node of that platform has one of the requested images.
func held(v *store.View, found []api.NodeImage, platforms []string) bool {
	return !slices.ContainsFunc(platforms, func(platform string) bool {
		return !slices.ContainsFunc(found, func(image api.NodeImage) bool {
			n, ok := v.Nodes.Get(image.NodeID)
			return ok && len(image.Held) > 0 && runs(n, platform)
		})
	})
}

// Start validates a build request and starts the build on a node. It returns the node's name and the stream
// that carries all further messages of the build.
func Start(ctx context.Context, c *control.Control, r api.BuildRequest) (node string, stream *Stream, err error) {
	if err := validate(c, r.BuildSubject); err != nil {
		return "", nil, err
	}
	if err := Allowed(r.BuildSubject)(c); err != nil {
		return "", nil, err
	}
	if err := setTag(c, &r); err != nil {
		return "", nil, err
	}
	v := c.View()
	if err := admission.AdmitBuild(v, r.Stack, r.Image()); err != nil {
		return "", nil, err
	}
	nodeID, err := choose(ctx, c, v, &r)
	if err != nil {
		return "", nil, err
	}
	r.Limit = limitOf(c, v, &r, nodeID)
	r.ForPreview = v.Stack(r.Stack).IsPreview()
	node = control.NodeName(v, nodeID)
	r.Logins = withClusterLogins(v, r.Logins)
	conn, err := openBuild(ctx, c, nodeID, r.Bases)
	if err == nil {
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		defer stop()
		if err = api.WriteFrameJSON(conn, api.FrameOptions, r); err != nil {
			_ = conn.Close()
		}
	}
	if err != nil {
		return "", nil, errdefs.ErrUnavailable.WithMessage("start the build on node " + node + ": " + err.Error())
	}
	return node, newStream(conn, &r, signerOf(v, r.BuildSubject)), nil
}

// withClusterLogins returns the credentials for the registries that a build uses. It prefers the client's
// credentials and falls back to the cluster's stored credentials, which every service may also use to pull.
func withClusterLogins(v *store.View, given map[string]secret.Value) map[string]secret.Value {
	logins := map[string]secret.Value{}
	for host, auth := range given {
		if r, ok := v.Registries.One(store.ByName, host); ok && auth.IsZero() {
			auth = r.Auth
		}
		if !auth.IsZero() {
			logins[host] = auth
		}
	}
	return logins
}
