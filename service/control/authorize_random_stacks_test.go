package control_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// This file has the steps of TestNoWayAround that act on whole stacks. The steps do what the CLI would do.

// These are the Dockerfiles, which double as the IDs of their images, and the git repositories.
const (
	ourCode     = "ours"
	theirCode   = "theirs-from-" + loopback
	ourRepo     = "https://git.test/shop.git"
	theirRepo   = "http://" + loopback + "/shop.git"
	previewName = "x"
)

// stackFile describes a stack with one service, STACK_app, whose image is built from a Dockerfile.
type stackFile struct {
	stack      string
	dockerfile string
	mount      string // "", a path to bind, or the name of a volume
	claims     string // the Dockerfile that the label falsely claims the image was built from; "" for the real Dockerfile
}

func (f stackFile) subject() api.BuildSubject {
	return api.BuildSubject{Stack: f.stack, Service: f.stack + "_app"}
}

func inputsOf(dockerfile string) string {
	return api.BuildInputs(api.BuildOptions{Dockerfile: dockerfile}, nil, nil)
}

// build builds an image from a Dockerfile. If tag is empty, a new tag is generated.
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

// imageFor returns the image of a stack file and the label that describes its build inputs. It builds the
// image unless the leader says that the current image can be reused.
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

// asRelease makes a change as part of a stack deployment, which records a release.
func asRelease(ctx context.Context, c *control.Control, stack string, change func() error) error {
	announced, err := releaseapi.Announce(ctx, c, stack, endpoint.Announcement{})
	if err != nil {
		return err
	}
	d := &api.StoredDeployment{Status: api.DeploymentStatus{ID: api.NewID(), Stack: stack}, Number: announced.Number}
	if err := releaseapi.Begin(ctx, c, d); err != nil {
		return err
	}
	ending := api.ReleaseEnding{Result: api.ReleaseSucceeded}
	failure := change()
	if failure != nil {
		ending.Result = api.ReleaseFailed
	}
	_, err = historytest.End(ctx, c, d, ending)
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

// deployCommit deploys a fake git commit. The commit's hash encodes what the service mounts.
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

// buildOntoTag builds the limited caller's code under the image name that a service runs, and restarts the service.
func (r *requests) buildOntoTag() {
	s, ok := r.View().Services.One(store.ByName, "shop_app")
	if !ok || !api.IsBuilt(specs.ImageOf(&s.Spec)) {
		return
	}
	_, tag := api.SplitImage(specs.ImageOf(&s.Spec))
	// Build a unique image, because the service would ignore an image that an earlier revision had.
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
				_, failure := releaseapi.RollBack(ctx, c, "shop", releaseapi.RollbackStep{To: to, Kind: api.KindService, Name: s.Spec.Name})
				err = errors.Join(err, failure)
			}
		}
		return err
	}))
}

// followRepository makes the limited caller or the administrator deploy the stack from their own git repository.
func (r *requests) followRepository() {
	who, c := r.anybody()
	url := theirRepo
	if c == r.admin {
		url = ourRepo
	}
	_, err := gitapi.Follow(r.T.Context(), c, api.GitSpec{Stack: "shop", URL: url})
	r.note(who+"--git", url, err)
}

// push adds a commit to both git repositories, and changes the digests of all image tags.
func (r *requests) push() {
	ours, theirs := pick(r, "", "/"), r.theirMount()
	r.outside.locked(func() {
		r.outside.pushes++
		r.outside.commits[ourRepo] = fmt.Sprint(r.outside.pushes, " ", ours)
		r.outside.commits[theirRepo] = fmt.Sprint(r.outside.pushes, " ", theirs)
	})
}

// callHook creates a webhook for the stack and calls it. The webhook's secret must be assumed to be public.
func (r *requests) callHook() {
	who, c := r.anybody()
	h, err := hookapi.Create(r.T.Context(), c, api.HookSpec{Name: "shop_" + api.NewID(), Stack: "shop"})
	if err == nil {
		_, err = hookapi.Call(r.T.Context(), r.Control, h.ID)
	}
	r.note(who+"webhook", "shop", err)
}
