package stacks

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const serviceIDLabel = "com.docker.swarm.service.id"

// want is what a service should be serving.
type want struct {
	service string
	version
	replicas int
	// files lists the paths in the containers that must hold the number of the settings.
	files []string
}

// wantsOfFile returns what the servers of a file should be serving after a deployment under a name.
func (a *area) wantsOfFile(v *store.View, f file, name string) []want {
	web := want{service: name + "_web", version: f.version, replicas: f.replicas}
	if f.has(withLatest) {
		latest, _ := a.images.find(f)
		web.code = latest.code
		if hasRolledBackImages(v, name) { // A deployment may keep the current image instead.
			web.code = 0
		}
	}
	if f.has(withSecret) {
		web.files = append(web.files, secretTarget)
	}
	if f.has(withConfig) {
		web.files = append(web.files, configTarget)
	}
	wants := []want{web}
	if f.has(withWorker) {
		wants = append(wants, want{service: name + "_worker", version: web.version, replicas: 1, files: web.files})
	}
	if f.has(withDB) {
		wants = append(wants, want{service: name + "_db", replicas: 1})
	}
	return slices.DeleteFunc(wants, func(w want) bool {
		s, ok := v.Services.One(store.ByName, w.service)
		return ok && s.Spec.Labels[api.StoppedLabel] != "" // A rollback leaves a stopped service stopped.
	})
}

// wantsOfSpecs returns what services should be serving according to their stored specs. It leaves out services whose number
// of tasks is not in the spec.
func (a *area) wantsOfSpecs(services []*api.Service) (wants []want) {
	for _, s := range services {
		varies := slices.ContainsFunc([]string{api.StoppedLabel, api.AutoscaleLabel, api.IdleLabel, api.ScheduleLabel, api.CanaryOfLabel},
			func(label string) bool { return s.Spec.Labels[label] != "" })
		if varies || s.Spec.Mode.Replicated == nil || api.Replicas(s.Spec.Mode) == 0 || imageOf(s) == "" {
			continue
		}
		asked := version{code: a.images.codeOf(imageOf(s)), settings: settingsIn(s.Spec.TaskTemplate.ContainerSpec.Env)}
		wants = append(wants, want{service: s.Spec.Name, version: asked, replicas: api.Replicas(s.Spec.Mode)})
	}
	return wants
}

// checkServing reports a violation unless the services serve what a command has just claimed. If something else may have
// interfered, it is enough that the version has run at some time.
func (a *area) checkServing(r *play.Run, claim string, wants []want, excused bool) {
	v := r.State()
	for _, w := range wants {
		var err error
		if excused || isBeingPromoted(v, w.service) {
			r.Reach("check: a deployment has run")
			err = a.hasRun(w)
		} else {
			r.Reach("check: a deployment is serving")
			err = isServing(r, w)
		}
		if err != nil {
			r.Violationf(deploymentChecker, "%s, but %v", claim, err)
		}
	}
}

func isServing(r *play.Run, w want) error {
	s, exists := r.State().Services.One(store.ByName, w.service)
	if !exists {
		return fmt.Errorf("the service %s does not exist", w.service)
	}
	serving := 0
	for _, c := range containersOf(r, w.service) {
		// An update completes when its last old task leaves the load balancers. The stop signal follows after
		// connection draining.
		if t, ok := r.State().Tasks.Get(c.Labels[play.TaskLabel]); ok && t.DesiredState == swarm.TaskStateShutdown {
			continue
		}
		if !w.accepts(versionOf(c)) {
			return fmt.Errorf("container %s runs %s instead of %s", c.Name, versionOf(c), w.version)
		}
		for _, path := range w.files {
			if content, err := readMounted(c, path); err != nil || content != strconv.Itoa(w.settings) {
				return errors.Join(fmt.Errorf("%s in container %s has the content %q instead of %d", path, c.Name, content, w.settings), err)
			}
		}
		if play.Ready(c, &s.Spec) && !crashesAtOnce(c) {
			serving++
		}
	}
	if serving < w.replicas {
		return fmt.Errorf("only %d of %d containers of %s serve", serving, w.replicas, w.service)
	}
	return nil
}

func crashesAtOnce(c engine.Container) bool {
	return c.App.Kind == engine.Crash && c.App.Run < c.App.Ready
}

func (a *area) hasRun(w want) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.ContainsFunc(a.ran[w.service], w.accepts) {
		return fmt.Errorf("no container of %s has ever run %s", w.service, w.version)
	}
	return nil
}

func readMounted(c engine.Container, path string) (string, error) {
	for _, m := range slices.Backward(c.Mounts) {
		if below, ok := strings.CutPrefix(path, m.Target); ok {
			content, err := os.ReadFile(m.Source + below)
			return string(content), err
		}
	}
	return "", errors.New("nothing is mounted there")
}

// containersOf returns the containers of a service that run and have not been told to stop, except for one-off tasks.
func containersOf(r *play.Run, service string) (found []engine.Container) {
	v := r.State()
	for _, c := range r.Running(service) {
		t, isKnown := v.Tasks.Get(c.Labels[play.TaskLabel])
		if !c.Stopping && !isRetired(r, c.Host) && (!isKnown || t.OneOff == nil) {
			found = append(found, c.Container)
		}
	}
	return found
}

func isRetired(r *play.Run, h *world.Host) bool {
	return r.Facts.Holds(play.Fact{Kind: play.Retired, Host: h.Name})
}

// watchContainers records which versions have run, and when servers have exited by themselves.
func (a *area) watchContainers(r *play.Run) {
	askedToStop := map[string]bool{} // guarded by a.mu
	r.Hooks.Engine = append(r.Hooks.Engine, func(_ *world.Host, event engine.Event) {
		c := event.Container
		service := c.Labels[play.ServiceLabel]
		a.edit(cmp.Or(c.Labels[api.StackLabel], service), func(s *stack) {
			switch event.Kind {
			case engine.Started:
				a.ran[service] = append(a.ran[service], versionOf(c))
			case engine.StopRequested:
				askedToStop[c.ID] = true
			case engine.Exited:
				// A container that crashes before it listens excuses nothing: no deployment of its image may succeed.
				if !askedToStop[c.ID] && c.App.Kind != engine.Job && !crashesAtOnce(c) {
					s.crashedAt = time.Now()
				}
			}
		})
	})
}
