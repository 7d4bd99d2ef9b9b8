package backups

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// stackPlan has everything that the restore of one stack writes.
type stackPlan struct {
	stack string
	// services has each owner before its sidecars. The specs refer to networks, secrets and configs by name.
	services []releases.Service
	// networks and files include those from outside the stack, which are created only if they are missing.
	networks  []network.CreateRequest
	files     []plannedFile
	data      []plannedData
	images    []imagecopies.Built
	variables []api.Variable
	sources   *api.ComposeSources
	notes     []string
	// previewVariables are the variables for all previews of the stack.
	previewVariables []api.Variable
	// isolation is nil unless the stack is a copy.
	isolation *api.StackIsolation
	// skipped describes the services that a verification leaves out.
	skipped []string
	// originals has all services of a verification as the backup has them.
	originals []releases.Service
}

type plannedFile struct {
	kind api.Kind
	spec swarm.ConfigSpec
}

// plannedData is a snapshot, and the volume or host path that gets it.
type plannedData struct {
	saved          Data
	name, hostPath string
	labels         map[string]string
	hostnames      []api.DataHostname
	// users names the services that mount the data.
	users []string
}

func (p *stackPlan) owns(labels map[string]string) bool { return labels[api.StackLabel] == p.stack }

// service returns nil if the plan has no service with this name.
func (p *stackPlan) service(name string) *releases.Service {
	if i := slices.IndexFunc(p.services, func(s releases.Service) bool { return s.Name == name }); i >= 0 {
		return &p.services[i]
	}
	return nil
}

func (p *stackPlan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// planStack returns the plan for a request. saved is the state in the backup b.
func planStack(saved *store.View, b Backup, r api.RestoreRequest, isVerification bool) (*stackPlan, error) {
	state, err := releaseapi.CurrentState(saved, r.Stack)
	if err != nil {
		return nil, err
	}
	if len(state.Services) == 0 || b.omitsPreview(saved, r.Stack) {
		return nil, fmt.Errorf("the backup of %s has no stack %s; its stacks are: %s", b.At().UTC().Format(timeFormat), r.Stack, listOrNone(stacksOf(saved)))
	}
	p := &stackPlan{stack: r.Stack, variables: saved.VariablesOf(r.Stack), sources: state.Sources}
	p.isolation = releases.IsolationOf(saved, r.Stack)
	p.previewVariables = saved.VariablesOf(r.Stack + api.AllPreviews)
	p.addServices(state.Services)
	for _, f := range slices.Concat(state.Files, state.Older) {
		stored, _ := saved.Files(f.Kind).Get(f.ID)
		p.addFile(saved, stored)
	}
	for _, s := range p.services {
		p.addReferences(saved, &s.Spec.TaskTemplate)
	}
	p.images = slices.DeleteFunc(imagecopies.Needed(saved), func(image imagecopies.Built) bool {
		return !image.IsCurrent || state.Service(image.Service) == nil
	})
	if err := p.addData(saved, b); err != nil || r.As == "" {
		return p, err
	}
	if isVerification {
		return p, p.makeVerificationCopy(r.As)
	}
	return p, p.makeCopy(r.As, r.Allow)
}

func listOrNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

func (p *stackPlan) addServices(all []releases.Service) {
	var add func(name string)
	add = func(name string) {
		isNamed := func(s releases.Service) bool { return s.Name == name }
		i := slices.IndexFunc(all, isNamed)
		if i < 0 || slices.ContainsFunc(p.services, isNamed) || all[i].Spec.Labels[api.CanaryOfLabel] != "" {
			return
		}
		add(all[i].Spec.Labels[api.SidecarOfLabel])
		for _, first := range api.StartsAfter(all[i].Spec.Labels) {
			add(first.Service)
		}
		if spec := &all[i].Spec; spec.Labels[api.RestoringDataLabel] != "" { // The backup was made during another restore.
			spec.Labels = api.SetStopped(spec.Labels, false)
			delete(spec.Labels, api.RestoringDataLabel)
		}
		p.services = append(p.services, all[i])
	}
	for _, s := range all {
		add(s.Name)
	}
}

// addFile adds a secret or config, unless the plan has another version of it. f may be nil.
func (p *stackPlan) addFile(saved *store.View, f *api.File) {
	if f == nil || slices.ContainsFunc(p.files, func(had plannedFile) bool { return had.kind == f.Of && had.spec.Name == f.Spec.Name }) {
		return
	}
	spec := f.Spec
	if f.Content != nil {
		spec.Data = api.EncodeBlobList(f.Content.Blobs)
	} else {
		spec.Data, _ = f.Join(saved.Chunks.Get) // Missing data is refused when the file is created.
	}
	p.files = append(p.files, plannedFile{f.Of, spec})
}

// addReferences adds the networks, secrets and configs that a service uses.
func (p *stackPlan) addReferences(saved *store.View, task *swarm.TaskSpec) {
	for _, a := range task.Networks {
		n, isStored := saved.Networks.One(store.ByName, a.Target)
		if isStored && !slices.ContainsFunc(p.networks, func(had network.CreateRequest) bool { return had.Name == a.Target }) {
			p.networks = append(p.networks, releaseapi.RequestFor(n))
		}
	}
	eachFileReference(task.ContainerSpec, func(kind api.Kind, name, _ *string) {
		f, _ := saved.Files(kind).One(store.ByName, *name)
		p.addFile(saved, f)
	})
}

func eachFileReference(c *swarm.ContainerSpec, visit func(kind api.Kind, name, id *string)) {
	for _, r := range c.Secrets {
		visit(api.KindSecret, &r.SecretName, &r.SecretID)
	}
	for _, r := range c.Configs {
		visit(api.KindConfig, &r.ConfigName, &r.ConfigID)
	}
}

// addData adds the data that the stack's services mount. It returns an error if the backup should have some, but does not.
func (p *stackPlan) addData(saved *store.View, b Backup) error {
	lacks := func(name string) error {
		return fmt.Errorf("the backup of %s lacks volume %s: choose another backup with --at", b.At().UTC().Format(timeFormat), name)
	}
	for _, s := range p.services {
		for _, m := range api.VolumeMounts("", &s.Spec, 1) {
			if slices.Contains(b.Absent, m.Name) {
				return lacks(m.Name)
			}
			if strings.Contains(m.Source, ".Service.ID") {
				return fmt.Errorf("the name of volume %s depends on the ID of service %s, which would change: "+
					`use "shoal volume restore"`, m.Source, s.Name)
			}
		}
	}
	for _, u := range volumes.NewSurvey(saved).Volumes {
		var users []string
		for _, s := range u.Users {
			if p.owns(s.Spec.Labels) {
				users = append(users, s.Spec.Name)
			}
		}
		isMounted := len(users) > 0
		for _, s := range p.services {
			if u.BelongsToIdleReplica("", &s.Spec) {
				users = append(users, s.Name)
			}
		}
		switch d, isSaved := b.data(u.Name); {
		case len(users) == 0:
		case isSaved:
			p.data = append(p.data, plannedData{saved: d, name: d.Name, hostPath: d.HostPath, labels: u.Labels, hostnames: u.Hostnames, users: users})
			if d.IsEarlier {
				p.notes = append(p.notes, b.earlierNote(d))
			}
		case isMounted && slices.Contains(b.Absent, u.Name):
			return lacks(u.Name)
		case u.Created:
			p.note("volume %s was not restored, because it was left out of the backup", u.Name)
		}
	}
	return nil
}

// earlierNote describes data that was not saved with the rest of a backup. It may be recent nevertheless.
func (b Backup) earlierNote(d Data) string {
	if b.At().Sub(d.At) <= api.MomentAccuracy {
		return fmt.Sprintf("volume %s is up to date, but was saved separately, so it may not match the rest of its stack", d.Name)
	}
	return fmt.Sprintf("volume %s has its data of %s, because the backup could not save it", d.Name, b.timeOf(d))
}
