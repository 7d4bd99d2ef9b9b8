package stacks

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// freshName is the name of the stack without a past. It must not be a part of any other word in a spec.
const freshName = "fresh"

// checkHistory deploys the last good file of a stack again with --prune, deploys it under a new name too, and requires that
// the two stacks are the same. Whatever has happened to the first stack must not show.
func (a *area) checkHistory(r *play.Run) {
	for _, name := range a.stackNames() {
		last := a.known(name).lastGood
		// A stack may keep an earlier image of a tag that moves.
		if last == nil || name != last.stack || !isStackFile(name) || last.has(withLatest) {
			continue
		}
		f := *last
		if f.has(withCanary) {
			f = f.toggle(withCanary)
		}
		r.Tracef("--- stack %s is compared with a fresh deployment", name)
		if a.deployAs(r, f, name, story.NewArgs("prune", true)) && a.deployAs(r, f, freshName, nil) {
			compareWithFresh(r, f)
		}
		return // One comparison is enough, because each takes as long as several steps.
	}
}

func compareWithFresh(r *play.Run, f file) {
	v := r.State()
	if anyService(v, f.stack, func(s *api.Service) bool {
		return s.Spec.Labels[api.StoppedLabel] != "" || isBeingPromoted(v, s.Spec.Name)
	}) {
		return // A deployment neither starts a stopped service, nor ends a canary that was started by hand.
	}
	r.Reach("check: a stack equals a fresh deployment")
	used, fresh := describeStack(r, f.stack, f.stack), describeStack(r, freshName, f.stack)
	if key := firstDifference(used, fresh); key != "" {
		r.Violationf(historyChecker, "%s differs from a fresh deployment of the same file:\n has:  %s\n want: %s", key, used[key], fresh[key])
	}
}

// describeStack returns the specs and containers of a stack as they would be under another name, without IDs.
func describeStack(r *play.Run, stack, as string) map[string]string {
	v := r.State()
	described := map[string]string{}
	add := func(key string, value any) {
		described[strings.ReplaceAll(key, stack, as)] = strings.ReplaceAll(encode(value), stack, as)
	}
	for s := range v.Services.By(store.ByStack, stack) {
		spec := specs.Copy(specs.WithDefaults(s.Spec))
		spec.Labels, spec.TaskTemplate.ForceUpdate = maps.Clone(api.WithoutBookkeeping(spec.Labels)), 0
		container := spec.TaskTemplate.ContainerSpec
		if api.IsBuilt(container.Image) { // Each build has its own tag.
			container.Image = "built"
			delete(spec.Labels, api.StackImageLabel)
		}
		for i, attachment := range spec.TaskTemplate.Networks {
			if n, ok := v.Networks.Get(attachment.Target); ok {
				spec.TaskTemplate.Networks[i].Target = n.Spec.Name
			}
		}
		describeFile := func(kind api.Kind, id *string) {
			if f, ok := v.Files(kind).Get(*id); ok {
				add(string(kind)+" "+f.Spec.Name+" of "+s.Spec.Name, []any{f.Spec, f.Size, f.Retired})
				*id = ""
			}
		}
		for _, secret := range container.Secrets {
			describeFile(api.KindSecret, &secret.SecretID)
		}
		for _, config := range container.Configs {
			describeFile(api.KindConfig, &config.ConfigID)
		}
		add("the spec of "+s.Spec.Name, spec)
		add("the list of containers of "+s.Spec.Name, describeContainers(r, s.Spec.Name))
	}
	return described
}

func describeContainers(r *play.Run, service string) (described []string) {
	for _, c := range containersOf(r, service) {
		facts := append([]string{versionOf(c).String(), encode(c.App)}, c.Env...)
		for _, m := range c.Mounts {
			// Only tasks with IPv6 get a hosts file from shoal, and a task from before an upgrade keeps running without IPv6.
			if m.Target != "/etc/hosts" {
				facts = append(facts, string(m.Type)+" "+m.Volume+" at "+m.Target)
			}
		}
		for _, path := range []string{secretTarget, configTarget} {
			if content, err := readMounted(c, path); err == nil {
				facts = append(facts, path+" has "+content)
			}
		}
		slices.Sort(facts)
		described = append(described, strings.Join(facts, "; "))
	}
	slices.Sort(described)
	return described
}
