package access

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// snapshot has the objects of this area's stacks at one moment.
type snapshot struct {
	at         time.Time
	objects    map[objectKey]objectState
	isChanging bool // see changesAutomatically
}

type objectKey struct{ kind, stack, name string }

type objectState struct {
	content string
	// container is what the tasks of a service run, and privileges is what they need.
	container  string
	privileges []string
}

func takeSnapshot(r *play.Run) snapshot {
	v := r.State()
	taken := snapshot{at: time.Now(), objects: map[objectKey]objectState{}, isChanging: changesAutomatically(v)}
	add := func(kind, name, stack string, state objectState) {
		if slices.Contains(ownStacks(), stack) {
			taken.objects[objectKey{kind, stack, name}] = state
		}
	}
	for s := range v.Services.All() {
		privileges := privilegesOf(v, &s.Spec)
		container := encode(withoutFileVersions(s.Spec.TaskTemplate.ContainerSpec)) + encode(privileges)
		add("service", s.Spec.Name, stackOfService(&s.Spec), objectState{s.ID + encode(s.Spec), container, privileges})
	}
	for _, kind := range []api.Kind{api.KindSecret, api.KindConfig} {
		for f := range v.Files(kind).All() {
			if !f.Retired {
				add(string(kind), f.Spec.Name, f.Spec.Labels[api.StackLabel], objectState{content: f.ID + encode(f.Spec.Labels)})
			}
		}
	}
	for n := range v.Networks.All() {
		add("network", n.Spec.Name, n.Spec.Labels[api.StackLabel], objectState{content: n.ID})
	}
	return taken
}

// withoutFileVersions returns a copy of a spec that has only the names of its secrets and configs. SECURITY.md lists as a
// known limit that a token can replace their data, also for services with privileges that the token does not have.
func withoutFileVersions(spec *swarm.ContainerSpec) (copied swarm.ContainerSpec) {
	world.Must(json.Unmarshal([]byte(encode(spec)), &copied))
	for _, secret := range copied.Secrets {
		secret.SecretID = ""
	}
	for _, config := range copied.Configs {
		config.ConfigID = ""
	}
	return copied
}

// changesAutomatically reports whether the leader may change a stack of this area without a request.
func changesAutomatically(v *store.View) bool {
	for _, stack := range ownStacks() {
		_, deploysFromGit := v.GitStacks.One(store.ByName, stack)
		_, hasCanary := v.Services.One(store.ByCanary, stack+"_web")
		preview, isPreview := v.StackPreviews.One(store.ByName, stack)
		if deploysFromGit || hasCanary || isPreview && preview.Ending {
			return true
		}
	}
	return false
}

// checkChanges requires that a token could have asked directly for each change since a snapshot. After a forbidden
// request, it requires that nothing has changed.
func (a *area) checkChanges(r *play.Run, t *token, claim string, before snapshot, wasForbidden bool) {
	if before.isChanging || !a.isCalm(r, before.at) {
		return
	}
	r.Reach("checked: the changes of a token")
	check := func(verb string, key objectKey, privileges []string) {
		switch missing := t.lacks(privileges, a.mayHave(r, t)); {
		case wasForbidden:
			r.Violationf(checker, "%s must be refused, but has %sd %s %s", claim, verb, key.kind, key.name)
		case !t.has(right{verb, key.kind, key.stack}):
			r.Violationf(checker, "%s has %sd %s %s, which the token may not do", claim, verb, key.kind, key.name)
		case missing != "":
			r.Violationf(checker, "%s has %sd the tasks of %s, which need the privilege %s", claim, verb, key.name, missing)
		}
	}
	after := takeSnapshot(r)
	for key, now := range after.objects {
		switch was, existed := before.objects[key]; {
		case !existed:
			check("create", key, now.privileges)
		case was.container != now.container:
			check("update", key, now.privileges)
		case was.content != now.content:
			check("update", key, nil)
		}
	}
	for key := range before.objects {
		if _, exists := after.objects[key]; !exists {
			check("remove", key, nil)
		}
	}
}

func encode(value any) string {
	text, err := json.Marshal(value)
	world.Must(err)
	return string(text)
}
