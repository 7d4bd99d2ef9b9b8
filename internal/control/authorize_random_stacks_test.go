package control_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/control/controltest"
	"shoal/service/buildapi"
	"shoal/service/gitapi"
	"shoal/service/hookapi"
	"shoal/service/releaseapi"
	"shoal/service/serviceapi"
	"shoal/service/specs"
)

// This file has the steps of TestNoWayAround that concern whole stacks. They do what the command line would.

// Dockerfiles, which are the IDs of their images, and repositories.
const (
	ourCode     = "ours"
	theirCode   = "theirs-from-" + loopback
	ourRepo     = "https://git.test/shop.git"
	theirRepo   = "http://" + loopback + "/shop.git"
	previewName = "x"
)

// stackFile describes the built service STACK_app.
type stackFile struct {
	stack      string
	dockerfile string
	mount      string // "", a path to bind, or the name of a volume
	claims     string // a Dockerfile that the label claims the image to be built from; "" for the true one
}

func (f stackFile) subject() api.BuildSubject {
	return api.BuildSubject{Stack: f.stack, Service: f.stack + "_app"}
}

func inputsOf(dockerfile string) string {
	return api.BuildInputs(api.BuildOptions{Dockerfile: dockerfile}, nil, nil)
}

// build builds a Dockerfile. tag is "" for a new one.
func build(ctx context.Context, c *control.Control, f stackFile, tag string) (image string, result api.BuildResult, err error) {
	request := api.BuildRequest{BuildSubject: f.subject(), Tag: tag, Platform: "linux/amd64"}
	request.Dockerfile = f.dockerfile
	if tag == "" {
		request.Tag, request.NewTag = api.NewBuildTag(), true
	}
	_, stream, err := buildapi.Start(ctx, c, request)
	if err != nil {
		return "", result, err
	}
	err = readJSONFrame(stream, &result)
	return stream.Image, result, err
}

// imageFor returns the image of a stack file and the label that describes it. It builds the image unless the leader
// says that the present one can be reused.
func imageFor(ctx context.Context, c *control.Control, f stackFile, present *api.Service) (image, label string, err error) {
	plan, err := buildapi.Plan(ctx, c, api.BuildQuestion{BuildSubject: f.subject()})
	if err != nil {
		return "", "", err
	}
	if plan.Held && present != nil && api.BuildRecordOf(present.Spec.Labels).Hash() == inputsOf(f.dockerfile) {
		return plan.Image, present.Spec.Labels[api.BuildInputsLabel], nil
	}
	image, result, err := build(ctx, c, f, "")
	record := api.BuildRecord{Inputs: inputsOf(f.dockerfile), Tag: result.Tag, Receipts: []api.BuildReceipt{result.Receipt}}
	if f.claims != "" {
		record.Inputs = inputsOf(f.claims)
	}
	return image, record.String(), err
}

// asRelease makes a change as a deployment of a stack, which records a release.
func asRelease(ctx context.Context, c *control.Control, stack string, change func() error) error {
	d := api.Deployment{ID: api.NewID(), Result: api.ReleaseDeploying}
	if _, err := releaseapi.Record(ctx, c, stack, d); err != nil {
		return err
	}
	d.Result = api.ReleaseSucceeded
	failure := change()
	if failure != nil {
		d.Result = api.ReleaseFailed
	}
	_, err := releaseapi.Record(ctx, c, stack, d)
	return errors.Join(failure, err)
}

func deploy(ctx context.Context, c *control.Control, f stackFile) error {
	return asRelease(ctx, c, f.stack, func() error {
		present, _ := c.View().Services.One(store.ByName, f.subject().Service)
		image, label, err := imageFor(ctx, c, f, present)
		if err != nil {
			return err
		}
		spec := controltest.Spec(f.subject().Service, controltest.InStack(f.stack, api.BuildInputsLabel, label), controltest.Image(image))
		if f.mount != "" {
			spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{mountOf(f.mount, f.stack)}
		}
		if present == nil {
			_, err = serviceapi.Create(ctx, c, spec, "")
			return err
		}
		return update(ctx, c, present, spec)
	})
}

func mountOf(source, stack string) mount.Mount {
	if strings.HasPrefix(source, "/") {
		return mount.Mount{Type: mount.TypeBind, Source: source, Target: "/x"}
	}
	options := &mount.VolumeOptions{Labels: map[string]string{api.StackLabel: stack, "shoal.home": "false"}}
	return mount.Mount{Type: mount.TypeVolume, Source: source, Target: "/x", VolumeOptions: options}
}

func update(ctx context.Context, c *control.Control, s *api.Service, spec swarm.ServiceSpec) error {
	return serviceapi.Update(ctx, c, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: spec})
}

// deployCommit is the deployment of a commit, whose hash says what it mounts.
func (r *requests) deployCommit(ctx context.Context, _ string, job api.GitJob, as access.Caller, _ io.Writer) api.GitResult {
	f := stackFile{stack: job.Stack, dockerfile: ourCode}
	_, f.mount, _ = strings.Cut(job.Commit, " ")
	if job.URL == theirRepo {
		f.dockerfile = theirCode
	}
	c, err := r.As(as)
	if err == nil {
		err = deploy(ctx, c, f)
	}
	if r.note("commit of "+job.URL, fmt.Sprintf("%+v", f), err); err != nil {
		return api.GitResult{ExitCode: 1, Error: err.Error()}
	}
	return api.GitResult{Began: true}
}

func (r *requests) theirMount() string { return pick(r, "", "", "/", "blog_data", ambiguousVolume) }

func (r *requests) deployTheirs() {
	f := stackFile{stack: pick(r, "shop", "shop", previewStack), dockerfile: theirCode, mount: r.theirMount(), claims: pick(r, "", ourCode)}
	r.note("deploy", fmt.Sprintf("%+v", f), deploy(r.T.Context(), r.shop(), f))
}

func (r *requests) deployOurs() {
	f := stackFile{stack: "shop", dockerfile: ourCode, mount: pick(r, "", "/")}
	r.note("administrator: deploy", fmt.Sprintf("%+v", f), deploy(r.T.Context(), r.admin, f))
}

// buildOntoTag builds the caller's code under the name that a service runs, and restarts the service.
func (r *requests) buildOntoTag() {
	s, ok := r.View().Services.One(store.ByName, "shop_app")
	if !ok || !api.IsBuilt(specs.ImageOf(&s.Spec)) {
		return
	}
	_, tag := api.SplitImage(specs.ImageOf(&s.Spec))
	// The service would ignore an image that an earlier revision had.
	_, _, err := build(r.T.Context(), r.shop(), stackFile{stack: "shop", dockerfile: theirCode + "/" + tag}, tag)
	r.note("build onto a tag", tag, err)
	next := specs.Copy(s.Spec)
	next.TaskTemplate.ForceUpdate++
	r.note("restart", s.Spec.Name, update(r.T.Context(), r.shop(), s, next))
}

func (r *requests) beginPreview() {
	_, err := releaseapi.BeginPreview(r.T.Context(), r.shop(), api.StackPreviewRequest{Of: "shop", Name: previewName})
	r.note("preview", previewName, err)
}

func (r *requests) rollBackStack() {
	who, c := r.anybody()
	ctx := r.T.Context()
	history, err := releaseapi.History(c, "shop")
	if err != nil || len(history) == 0 {
		return
	}
	to := pick(r, history...).Number
	r.note(who+"stack rollback", fmt.Sprint(to), asRelease(ctx, c, "shop", func() error {
		plan, err := releaseapi.PlanRollback(ctx, c, "shop", to)
		for _, name := range plan.Remove {
			err = errors.Join(err, serviceapi.Remove(ctx, c, name))
		}
		for _, s := range plan.Services {
			if s.Changes {
				_, failure := releaseapi.RollBack(ctx, c, "shop", api.RollbackStep{To: to, Kind: api.KindService, Name: s.Spec.Name})
				err = errors.Join(err, failure)
			}
		}
		return err
	}))
}

// followRepository has the caller or the administrator deploy from their own repository.
func (r *requests) followRepository() {
	who, c := r.anybody()
	url := theirRepo
	if c == r.admin {
		url = ourRepo
	}
	_, err := gitapi.Follow(r.T.Context(), c, api.GitSpec{Stack: "shop", URL: url})
	r.note(who+"--git", url, err)
}

// push changes both repositories, and all tags.
func (r *requests) push() {
	ours, theirs := pick(r, "", "/"), r.theirMount()
	r.outside.locked(func() {
		r.outside.pushes++
		r.outside.commits[ourRepo] = fmt.Sprint(r.outside.pushes, " ", ours)
		r.outside.commits[theirRepo] = fmt.Sprint(r.outside.pushes, " ", theirs)
	})
}

// callHook creates a webhook of the stack, and calls it. Its secret is as good as public.
func (r *requests) callHook() {
	who, c := r.anybody()
	h, err := hookapi.Create(r.T.Context(), c, api.HookSpec{Name: "shop_" + api.NewID(), Stack: "shop"})
	if err == nil {
		_, err = hookapi.Call(r.T.Context(), r.Control, h.ID)
	}
	r.note(who+"webhook", "shop", err)
}
