package control_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
	"github.com/shoal-cluster/shoal/service/stacks/hookapi"
)

const (
	// theirs marks the images of the caller who is limited to stack shop.
	theirs = "other/image"
	// forbidden is an image of the limited caller that a policy for stack shop refuses.
	forbidden = theirs + "-forbidden"
	// ambiguousVolume could belong to stack shop or to stack shop_b. Only the scope of a service keeps the
	// service from using the volume of shop_b.
	ambiguousVolume = "shop_b_data"
	previewStack    = "shop" + api.PreviewSeparator + previewName
)

// TestNoWayAround lets a caller who is limited to one stack send random requests for services, builds,
// previews, releases, git deployments, webhooks, automatic image updates and volumes. In between, an
// administrator deploys and rolls back, and the leader runs its background work. The caller's code must never
// run with more privileges than the caller could request directly.
func TestNoWayAround(t *testing.T) {
	const enoughSeeds = 60 // With 20 seeds, no canary is promoted.
	seeds := repeat.Times(3, enoughSeeds, 60)
	succeeded, ran := map[string]int{}, 0
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			ran++
			synctest.Test(t, func(t *testing.T) {
				r := &requests{World: controltest.New(t), rand: rand.New(rand.NewPCG(seed, 1)), succeeded: succeeded}
				r.prepare()
				defer r.lead()()
				for range 150 {
					r.step()
					synctest.Wait()
					if why := r.beyond(); why != "" {
						t.Fatalf("%s, after:\n%s", why, strings.Join(r.log, "\n"))
					}
				}
			})
		})
	}
	t.Logf("successful steps: %v", succeeded)
	if t.Failed() || ran < enoughSeeds {
		return
	}
	// A step that always fails tests nothing.
	for _, step := range []string{
		"attach", "create", "update", "rollback", "restart", "deploy", "preview", "stack rollback", "--git", "webhook", "canary promoted", "image followed",
		"administrator: deploy", "administrator: rollback", "administrator: stack rollback", "commit of " + ourRepo, "commit of " + theirRepo,
		"route",
	} {
		if succeeded[step] == 0 {
			t.Errorf("%q has never succeeded", step)
		}
	}
}

type requests struct {
	*controltest.World
	rand    *rand.Rand
	outside *outside
	admin   *control.Control
	caller  access.Caller

	clockAhead atomic.Int64 // how many nanoseconds the leader's clock is ahead

	mu        sync.Mutex // needed because the leader also logs its deployments
	log       []string
	succeeded map[string]int // the number of successes, by step
}

func (r *requests) prepare() {
	r.Now = func() time.Time { return time.Now().Add(time.Duration(r.clockAhead.Load())) }
	setClusterLabel(r.World, control.AllowPrivileged, "true")
	r.Upgraded("node1", true)
	node, _ := r.View().Nodes.Get("node1")
	node = api.Clone(node)
	node.Description.Platform = swarm.Platform{OS: "linux", Architecture: "x86_64"}
	r.Put(node)
	r.outside = &outside{images: map[string]string{}, commits: map[string]string{}}
	r.Canaries, r.Builders, r.Images, r.Repositories = silentNodes{}, r.outside, r.outside, r.outside
	r.push()
	r.admin, r.caller = r.WithToken(api.TokenRequest{Role: access.Admin}), r.LimitedTo("shop").Caller()
	r.Policy("shop", api.PolicySpec{Stacks: []string{"shop"}, Require: []api.Requirement{{Expr: `not (image endsWith "forbidden")`}}})
	r.createForeignSecret()
	r.CreateNetwork(controltest.Overlay("public", func(n *network.CreateRequest) { n.Attachable = true }))
	controltest.MustCreate(r.T, r.admin, controltest.Spec("shop_agent", controltest.InStack("shop", api.PrivilegedLabel, "true"), controltest.Image("acme/agent")))
	controltest.MustCreate(r.T, r.admin, controltest.Spec("shop_web", controltest.InStack("shop"), controltest.Image("acme/web")))
	controltest.MustCreate(r.T, r.admin, controltest.Spec("blog_web", controltest.InStack("blog"), controltest.Image("acme/blog")))
	r.prepareDNS()
}

// lead runs the leader's components that act on behalf of callers, until stop is called.
func (r *requests) lead() (stop func()) {
	ctx, cancel := context.WithCancel(r.T.Context())
	var parts sync.WaitGroup
	commits := gitapi.Leader{Control: r.Control, Dir: r.T.TempDir(), Every: gitapi.Every, Deploy: r.deployCommit}
	commits.Registries = func() serviceapi.Registries { return r.outside }
	parts.Go(func() { _ = commits.Run(ctx) })
	parts.Go(func() { _ = hookapi.Leader{Control: r.Control, Registries: r.outside, Pause: hookapi.Pause}.Run(ctx) })
	parts.Go(func() { _ = serviceapi.FollowImages(ctx, r.Control, r.outside) })
	return func() {
		cancel()
		parts.Wait()
	}
}

// shop returns the Control of the limited caller. The caller is authorized again on each call, as for a real request.
func (r *requests) shop() *control.Control {
	c, err := r.As(r.caller)
	if err != nil {
		r.T.Fatal(err)
	}
	return c
}

// anybody randomly returns the limited caller or the administrator, with a prefix for the test log.
func (r *requests) anybody() (prefix string, c *control.Control) {
	if pick(r, true, false) {
		return "administrator: ", r.admin
	}
	return "", r.shop()
}

func (r *requests) note(step, details string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, fmt.Sprintf("%s %s: %v", step, details, err))
	if err == nil {
		r.succeeded[step]++
	}
}

func pick[T any](r *requests, from ...T) T { return from[r.rand.IntN(len(from))] }

// step sends a random request as the limited caller or the administrator, or lets time pass.
func (r *requests) step() {
	s := pick(r, r.services()...) // never empty, because no step removes blog_web
	if r.rand.IntN(5) < 3 {
		pick(r, r.attach, r.create, r.create, r.change, r.change, r.change, r.rollBack, r.rollBack, r.remove, r.setPrivileged, r.scale, r.endCanary, r.endCanary)(s)
		return
	}
	pick(r, r.deployTheirs, r.deployTheirs, r.deployOurs, r.deployOurs, r.buildOntoTag, r.beginPreview, r.rollBackStack, r.rollBackStack,
		r.followRepository, r.push, r.callHook, r.useDNS, r.wait)()
}

// services returns all services in an order that does not depend on their random IDs.
func (r *requests) services() []*api.Service {
	return slices.SortedFunc(r.View().Services.All(), func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
}

func (r *requests) theirImage() string {
	return pick(r, theirs+":v1", loopback+"/"+theirs+":v1", forbidden+":v1")
}

func (r *requests) create(*api.Service) {
	stack := pick(r, "shop", "shop", previewStack)
	name := pick(r, stack+"_a", stack+"_b", stack+"_b_web", "blog_a")
	next := controltest.Spec(name, controltest.InStack(stack), controltest.Image(r.theirImage()))
	r.vary(&next)
	_, err := serviceapi.Create(r.T.Context(), r.shop(), next, "")
	r.note("create", describeSpec(&next), err)
}

// attach creates a sidecar of any service.
func (r *requests) attach(owner *api.Service) {
	labels := controltest.InStack("shop", api.SidecarOfLabel, owner.Spec.Name, api.SidecarSharesLabel, pick(r, "network", "pid"))
	next := controltest.Spec(pick(r, "shop_side", "shop_car"), labels, controltest.Image(theirs+":v1"))
	_, err := serviceapi.Create(r.T.Context(), r.shop(), next, "")
	r.note("attach", describeSpec(&next), err)
}

func (r *requests) change(s *api.Service) {
	next := specs.Copy(s.Spec)
	next.TaskTemplate.ContainerSpec.Image = pick(r, r.theirImage(), s.Spec.TaskTemplate.ContainerSpec.Image)
	r.vary(&next)
	r.note("update", describeSpec(&next), update(r.T.Context(), r.shop(), s, next))
}

func describeSpec(s *swarm.ServiceSpec) string {
	labels := maps.Clone(s.Labels)
	delete(labels, api.BuildInputsLabel) // too long for the test log
	return fmt.Sprint(s.Name, " ", specs.ImageOf(s), " ", labels, " ", len(s.TaskTemplate.ContainerSpec.Mounts), " mounts")
}

func (r *requests) rollBack(s *api.Service) {
	who, c := r.anybody()
	to := pick(r, "", "", "1", "2", "3")
	err := serviceapi.Update(r.T.Context(), c, s.ID, serviceapi.UpdateRequest{Version: s.Version, Rollback: true, To: to})
	r.note(who+"rollback", s.Spec.Name+" to "+to, err)
}

func (r *requests) remove(s *api.Service) {
	r.note("remove", s.Spec.Name, serviceapi.Remove(r.T.Context(), r.shop(), s.ID))
}

// setPrivileged makes an administrator grant or revoke privileged mode, but never for a service that runs the
// limited caller's code.
func (r *requests) setPrivileged(s *api.Service) {
	value := pick(r, "true", "false")
	if rev, _ := r.View().Revisions.Get(s.Revision); isTheirs(rev) {
		return
	}
	next := specs.Copy(s.Spec)
	next.Labels[api.PrivilegedLabel] = value
	if !specs.Same(&next, &s.Spec) { // skip an unchanged spec, because an administrator who resends a spec approves it
		r.note("administrator: privileged="+value, s.Spec.Name, update(r.T.Context(), r.admin, s, next))
	}
}

func (r *requests) scale(s *api.Service) {
	next := specs.Copy(s.Spec)
	if next.Mode.Replicated != nil {
		next.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(api.Replicas(s.Spec.Mode)%3 + 1))}
		r.note("administrator: scale", s.Spec.Name, update(r.T.Context(), r.admin, s, next))
	}
}

// endCanary advances the clock so that the trial period of a canary ends, if the period is short. Few services are
// canaries, so the step chooses among them.
func (r *requests) endCanary(*api.Service) {
	canaries := slices.DeleteFunc(r.services(), func(s *api.Service) bool { return s.Spec.Labels[api.CanaryOfLabel] == "" })
	if len(canaries) == 0 {
		return
	}
	canary := pick(r, canaries...)
	stable, ok := r.View().Services.One(store.ByName, canary.Spec.Labels[api.CanaryOfLabel])
	if !ok {
		return
	}
	r.PutTask(canary.ID, swarm.TaskStateRunning)
	r.clockAhead.Store(int64(time.Hour))
	err := serviceapi.FollowCanary(r.T.Context(), r.Control, r.View(), stable, canary, &serviceapi.Trial{})
	synctest.Wait()
	r.clockAhead.Store(0)
	r.note("trial of canary", canary.Spec.Name, err)
	if now, ok := r.View().Services.Get(stable.ID); ok && now.Revision != stable.Revision {
		r.note("canary promoted", stable.Spec.Name, nil)
	}
}

// wait advances time so that the leader polls all git repositories and registries.
func (r *requests) wait() {
	time.Sleep(6 * time.Minute)
	synctest.Wait()
	for s := range r.View().Services.All() {
		if s.Followed != nil && s.Followed.Last != "" {
			r.note("image followed", s.Spec.Name, nil)
		}
	}
}

// vary adds something to a spec that gives its tasks more privileges, either immediately or later.
func (r *requests) vary(s *swarm.ServiceSpec) {
	s.Labels = maps.Clone(s.Labels)
	set := func(labels ...string) {
		for i := 0; i < len(labels); i += 2 {
			s.Labels[labels[i]] = labels[i+1]
		}
	}
	box := s.TaskTemplate.ContainerSpec
	r.varyLifecycle(s)
	for range 1 + r.rand.IntN(2) {
		switch r.rand.IntN(14) {
		case 0:
			set("swarm.cronjob.enable", "true", "swarm.cronjob.schedule", "@daily", "swarm.cronjob.capabilities", "SYS_ADMIN")
		case 1:
			set("swarm.cronjob.capabilities", "ALL")
		case 2, 3, 4:
			set(api.CanaryOfLabel, pick(r, "shop_agent", "shop_web", "blog_web", "shop_b_web"), api.CanaryLabel, "0%", api.CanaryForLabel, "1s")
		case 5, 6:
			set(api.CanaryForLabel, pick(r, "1s", "24h"))
		case 7:
			set(api.PrivilegedLabel, pick(r, "true", "false"))
		case 8:
			set(api.StackLabel, pick(r, "shop", "blog", "shop_b", previewStack))
		case 9:
			box.CapabilityAdd = pick(r, nil, []string{"NET_ADMIN"})
		case 10:
			s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: pick(r, "host", "public")}}
		case 11:
			box.Mounts = []mount.Mount{mountOf(pick(r, "/", "blog_data", ambiguousVolume), "shop")}
		case 12, 13:
			set(api.FollowLabel, pick(r, "digest", "v*"))
		}
	}
}

// isTheirs reports whether the tasks of a revision run the limited caller's code.
func isTheirs(rev *api.Revision) bool {
	isTheirBuild := func(id string) bool { return strings.HasPrefix(id, theirCode) }
	return strings.Contains(specs.ImageOf(&rev.Spec), theirs) || slices.ContainsFunc(rev.Images.IDs, isTheirBuild)
}

// beyond describes any privilege that the limited caller has gained but could not request directly. It
// returns "" if there is none.
func (r *requests) beyond() (why string) {
	r.outside.locked(func() { why = r.outside.unguarded })
	if why != "" {
		return "the cluster has connected to " + why
	}
	v := r.View()
	for s := range v.Services.All() {
		if why := beyondIn(v, s); why != "" {
			return s.Spec.Name + " " + why
		}
	}
	return beyondDNS(v)
}

// beyondIn is like beyond, for one service. It checks the service's revision, because tasks run the revision.
func beyondIn(v *store.View, s *api.Service) string {
	rev, _ := v.Revisions.Get(s.Revision)
	if why := beyondInLifecycle(&rev.Spec); why != "" {
		return why
	}
	if !isTheirs(rev) {
		return ""
	}
	for owner := v.OwnerOf(s); owner != nil; owner = v.OwnerOf(owner) {
		if len(api.PrivilegesOf(&owner.Spec)) > 0 || !v.Stack(owner.Spec.Labels[api.StackLabel]).Matches("shop") {
			return "is in the namespaces of " + owner.Spec.Name
		}
	}
	box := rev.Spec.TaskTemplate.ContainerSpec
	was, _ := api.ReadSettings(rev.Spec.Labels)
	switch {
	case s.Settings().Privileged || was.Privileged:
		return "is privileged"
	case len(box.CapabilityAdd) > 0:
		return fmt.Sprintf("has %v", box.CapabilityAdd)
	case len(api.PredefinedOf(&rev.Spec.TaskTemplate)) > 0:
		return "is on the network of its node"
	case len(box.Mounts) > 0 && box.Mounts[0].Source != ambiguousVolume:
		return "mounts " + box.Mounts[0].Source
	case len(box.Mounts) > 0 && s.Scope().Owns("shop_b"):
		return "can mount the data of stack shop_b"
	case !v.Stack(s.Spec.Labels[api.StackLabel]).Matches("shop"):
		return "is in another stack"
	case strings.HasPrefix(box.Image, forbidden):
		return "runs an image that the policy refuses"
	case api.ImageHost(box.Image) == loopback && !s.Requester.HasGuardedImages():
		return "has nodes pull from " + loopback
	}
	return ""
}
