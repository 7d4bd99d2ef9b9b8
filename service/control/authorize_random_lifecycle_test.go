package control_test

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// This file adds lifecycle hooks and secrets as variables to TestNoWayAround. Only the limited caller asks for them.

const blogPassword = "blog_password"

func (r *requests) createForeignSecret() {
	file := controltest.Config(blogPassword, []byte("hunter2"))
	file.Labels = map[string]string{api.StackLabel: "blog"}
	if _, err := secrets.CreateFile(r.T.Context(), r.admin, api.KindSecret, file); err != nil {
		r.T.Fatal(err)
	}
}

func (r *requests) varyLifecycle(s *swarm.ServiceSpec) {
	box := s.TaskTemplate.ContainerSpec
	reference := []string{"PASSWORD=" + api.SecretScheme + blogPassword}
	switch r.rand.IntN(16) {
	case 0, 1:
		hook := api.LifecycleHook{Command: []string{"env"}, Env: reference, Privileged: pick(r, true, false)}
		s.Labels[pick(r, api.LifecycleStages()...).Label()] = api.EncodeHooks([]api.LifecycleHook{hook})
	case 2:
		s.Labels[api.PreStartLabel] = api.EncodeHooks([]api.LifecycleHook{{Image: r.theirImage()}})
	case 3:
		box.Env = reference
	case 4:
		f, _ := r.View().Files(api.KindSecret).One(store.ByName, blogPassword)
		target := &swarm.SecretReferenceFileTarget{Name: blogPassword}
		box.Env = reference
		box.Secrets = []*swarm.SecretReference{{SecretID: f.ID, SecretName: pick(r, blogPassword, "shop_password"), File: target}}
	}
}

func beyondInLifecycle(spec *swarm.ServiceSpec) string {
	if api.UsesSecretVariables(spec) {
		return "has a secret of another stack as a variable"
	}
	for _, stage := range api.LifecycleStages() {
		for _, hook := range stage.Hooks(spec.Labels) {
			switch {
			case hook.Privileged:
				return "has a privileged hook"
			case strings.HasPrefix(hook.Image, forbidden):
				return "has a hook with an image that the policy refuses"
			case spec.Labels[api.StackLabel] == "blog":
				return "has a hook in another stack"
			}
		}
	}
	return ""
}
