package serviceapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Preview does a dry run of creating or updating services. It reports whether the requests would be rejected
// and where the tasks would run. It does not write or reserve anything.
func Preview(ctx context.Context, c *control.Control, wishes []api.PreviewRequest) ([]api.Preview, error) {
	if len(wishes) > api.MaxPreviews {
		return nil, control.Invalid("a dry run can check at most %d services at once, not %d: check fewer services at a time", api.MaxPreviews, len(wishes))
	}
	changes := make([]*change, len(wishes))
	for i, w := range wishes {
		if err := validateAuth(w.RegistryAuth.Reveal()); err != nil {
			return nil, err
		}
		changes[i] = newService(w.Spec, w.RegistryAuth.Reveal())
		changes[i].ref, changes[i].remove, changes[i].anyVersion, changes[i].ahead = w.ID, w.Remove, true, w.New
		changes[i].isDryRun, changes[i].plansRestore = true, w.Restores
		if first := wishes[0].New; first != nil {
			changes[i].volumes = first.Volumes
		}
	}
	r := dryRunChanges(ctx, c, changes)
	notes := deploymentNotes(ctx, c, r)
	planned := make([]orchestrator.PlannedChange, len(changes))
	for i, made := range r.made {
		planned[i] = orchestrator.PlannedChange{Old: made.old, Next: made.next}
	}
	replaced := volumeapi.ReplacedData(ctx, c, r.before, accepted(planned, r.refused))
	homed := volumeapi.Rehearse(ctx, c, r.last)
	out := orchestrator.Preview(homed, planned)
	for i, err := range r.refused {
		if err != nil {
			out[i] = api.Preview{Refused: withoutNewIDs(err.Error(), r.made)}
			continue
		}
		made := r.made[i]
		out[i].Questions = append(out[i].Questions, replaced[i]...)
		out[i].Volumes = volumeapi.Describe(homed, cmp.Or(made.next, made.old), made.next == nil)
		warnings := append(notes[i], api.NewNotes(api.ReasonBeforeCommand, beforeWarnings(made.old, made.next)...)...)
		if made.next != nil {
			questions := changes[i].volumeQuestions(r.before, r.after, made.next, time.Time{})
			out[i].Questions = append(out[i].Questions, questions...)
			warnings = withoutQuestions(warnings, questions)
			out[i].UnwrittenFiles = orchestrator.UnwrittenFiles(r.before, &made.next.Spec)
		}
		out[i].ResolvesSecrets = made.next != nil && api.UsesSecretVariables(&made.next.Spec)
		if made.old != nil && made.next != nil {
			lost := volumeapi.LostProtectionBesides(replaced[i], made.old.ID, &made.old.Spec, &made.next.Spec)
			warnings = append(warnings, api.NewNotes(api.ReasonVolumeWarning, lost...)...)
		}
		out[i].SetWarnings(warnings)
	}
	return out, nil
}

// accepted returns the changes with empty entries in place of the refused ones.
func accepted(changes []orchestrator.PlannedChange, refused []error) []orchestrator.PlannedChange {
	changes = slices.Clone(changes)
	for i, err := range refused {
		if err != nil {
			changes[i] = orchestrator.PlannedChange{}
		}
	}
	return changes
}

// withoutQuestions removes the warnings that only repeat the text of a question.
func withoutQuestions(warnings []api.Note, questions []api.Question) []api.Note {
	for _, q := range questions {
		warnings = slices.DeleteFunc(warnings, func(warning api.Note) bool { return warning.Text == q.Text })
	}
	return warnings
}

// withoutNewIDs removes from an error text the IDs of services that exist only in the dry run, because users
// cannot look up these IDs.
func withoutNewIDs(text string, made []outcome) string {
	for _, o := range made {
		if o.old == nil && o.next != nil {
			text = strings.ReplaceAll(text, " ("+o.next.ID+")", "")
		}
	}
	return text
}

// dryRunResult is the result of a dry run of service changes.
type dryRunResult struct {
	before, after *store.View
	last          *store.Tx // the last transaction of the dry run; the "after" field holds its resulting cluster state
	made          []outcome
	refused       []error // the error that each request would get, or nil if the request would succeed
}

// dryRunChanges applies service changes in a dry run and commits nothing. It applies the changes one after the
// other, because two changes may request the same port, or one change may request a port that another change
// releases.
func dryRunChanges(ctx context.Context, c *control.Control, changes []*change) dryRunResult {
	for {
		tx := c.Store.Rehearse()
		r := dryRunResult{before: &tx.View, made: make([]outcome, len(changes)), refused: make([]error, len(changes))}
		var open []int
		var versions []*api.File
		for i, ch := range changes {
			var added []*api.File
			tx, added = replaceAhead(tx, ch.ahead)
			versions = append(versions, added...)
			useVersions(&tx.View, &ch.Spec, versions)
			tx = createPrerequisites(tx, ch.ahead)
			next := tx.Next()
			r.made[i], r.refused[i] = apply(c, next, ch)
			if r.refused[i] != nil {
				continue
			}
			tx = next
			if r.made[i].open {
				open = append(open, i)
			} else {
				// A change that is refused here stays applied in the dry run, so that the last refusal
				// reports what all changes need together.
				r.refused[i] = c.Permit(next)
			}
		}
		r.last, r.after = tx, &tx.View
		if len(open) == 0 {
			return r
		}
		var others errgroup.Group
		others.SetLimit(admission.TestsAtOnce)
		for _, i := range open {
			others.Go(func() error {
				runExternalChecks(ctx, c, changes[i], r.made[i])
				return nil
			})
		}
		_ = others.Wait() // the goroutines never return an error, so one failed request does not fail the other requests
	}
}

// replaceAhead creates, in a dry run, a new version of each existing secret and config for which the request
// includes data, and returns these versions. Clients send all other secrets and configs without data.
func replaceAhead(tx *store.Tx, o *api.NewObjects) (*store.Tx, []*api.File) {
	if o == nil {
		return tx, nil
	}
	var versions []*api.File
	replace := func(kind api.Kind, spec swarm.ConfigSpec) {
		old, exists := tx.Files(kind).One(store.ByName, spec.Name)
		if !exists || len(spec.Data) == 0 {
			return
		}
		retired := api.Clone(old)
		retired.Retired = true
		version := NewFile(kind, spec)
		version.ID = spec.Name // Use the name as the ID, so that the ID is the same each time the dry run is repeated.
		next := tx.Next()
		if next.Put(retired) == nil && next.Put(version) == nil {
			tx = next
			versions = append(versions, version)
		}
	}
	for _, spec := range o.Secrets {
		replace(api.KindSecret, SecretSpec(spec))
	}
	for _, spec := range o.Configs {
		replace(api.KindConfig, spec)
	}
	return tx, versions
}

// useVersions makes a spec refer to new versions of the secrets and configs that it uses.
func useVersions(v *store.View, spec *swarm.ServiceSpec, versions []*api.File) {
	if len(versions) == 0 || spec.TaskTemplate.ContainerSpec == nil {
		return
	}
	*spec = specs.Copy(*spec)
	for _, version := range versions {
		control.Repoint(spec.TaskTemplate.ContainerSpec, version, control.OtherVersions(v, version))
	}
}

// createPrerequisites creates, in the dry-run transaction, the networks, secrets and configs that services need. It
// ignores errors, because the function Refusals reports which of these objects would be rejected.
func createPrerequisites(tx *store.Tx, o *api.NewObjects) *store.Tx {
	if o == nil {
		return tx
	}
	try := func(create func(tx *store.Tx) error) {
		if next := tx.Next(); create(next) == nil {
			tx = next
		}
	}
	file := func(kind api.Kind, spec swarm.ConfigSpec) {
		f := NewFile(kind, spec)
		f.ID = f.Spec.Name // in a dry run, services refer to a new secret or config by its name
		try(func(tx *store.Tx) error { return tx.Put(f) })
	}
	for _, n := range o.Networks {
		try(func(tx *store.Tx) error {
			_, err := networkapi.Put(tx, n)
			return err
		})
	}
	for _, s := range o.Secrets {
		file(api.KindSecret, SecretSpec(s))
	}
	for _, s := range o.Configs {
		file(api.KindConfig, s)
	}
	return tx
}

// deploymentNotes returns the warnings for each service that is being deployed.
func deploymentNotes(ctx context.Context, c *control.Control, r dryRunResult) [][]api.Note {
	notes := make([][]api.Note, len(r.made))
	owner, routes := routeapi.WebPortOwner(r.after), routeapi.Compile(c, r.after)
	var asked sync.WaitGroup
	for i, made := range r.made {
		if r.refused[i] != nil || made.next == nil {
			continue
		}
		s, ok := r.after.Services.Get(made.next.ID)
		if !ok {
			continue // a later request in the same dry run removes the service
		}
		add := func(code api.ReasonCode, texts ...string) {
			notes[i] = append(notes[i], api.NewNotes(code, texts...)...)
		}
		add(api.ReasonPolicyViolation, admission.Warnings(r.after, s.Problems)...)
		notes[i] = append(notes[i], routes.Warnings(s)...)
		if note := made.wanted.isolationNote; note != "" {
			add(api.ReasonRouteWarning, note)
		}
		add(api.ReasonAbsentClient, absentClients(r.after, s)...)
		add(api.ReasonVolumeWarning, volumeapi.Warnings(r.after, s)...)
		add(api.ReasonRouteWarning, routeapi.UnreadLabelWarnings(r.after, s)...)
		add(api.ReasonVolumeWarning, emptyVolumeWarnings(&s.Spec)...)
		add(api.ReasonSecretVariable, secretVariableWarnings(&s.Spec)...)
		if owner != nil && asksForRoutes(s.Spec.Labels) { // mention the user's own reverse proxy in only one warning
			add(api.ReasonRouteWarning, api.OwnRouter(owner.Spec.Name, owner.WebPorts()[0]))
			owner = nil
		}
		var old *swarm.ServiceSpec
		if made.old != nil {
			old = &made.old.Spec
		}
		check := routes.Check(s, old)
		add(api.ReasonCertificate, check.CertificateNotes()...)
		asked.Go(func() { add(api.ReasonRouteWarning, routeapi.RunCheck(ctx, c, r.before, check)...) })
	}
	asked.Wait()
	return notes
}

func asksForRoutes(labels map[string]string) bool {
	return api.RoutesHTTP(labels) || api.TraefikRoutes(labels)
}

// Refusals does a dry run of creating secrets, configs and networks in order, and returns the objects that
// would be rejected. It writes nothing.
func Refusals(c *control.Control, o api.NewObjects) (out []api.PlanProblem) {
	refuse := func(kind api.Kind, name string, err error) {
		out = append(out, api.PlanProblem{Kind: kind, Name: name, Text: fmt.Sprintf("%s %s: %v", kind, name, err)})
	}
	check := func(kind api.Kind, spec swarm.ConfigSpec, err error) {
		if err == nil {
			err = ValidateFile(kind, &spec)
		}
		if err == nil {
			err = c.MayCreate(&api.File{Of: kind, Spec: spec})
		}
		if err != nil {
			refuse(kind, spec.Name, err)
		}
	}
	for _, s := range o.Secrets {
		check(api.KindSecret, SecretSpec(s), SecretDriver(s))
	}
	for _, s := range o.Configs {
		check(api.KindConfig, s, nil)
	}
	tx := c.Store.Rehearse()
	for _, request := range o.Networks {
		next := tx.Next()
		_, err := networkapi.Put(next, request)
		if err == nil {
			err = c.Permit(next)
		}
		if err != nil {
			refuse(api.KindNetwork, request.Name, err)
			continue
		}
		tx = next
	}
	return out
}
