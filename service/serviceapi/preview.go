package serviceapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/lb/routeapi"
	"shoal/network/networkapi"
	"shoal/service"
	"shoal/service/admission"
	"shoal/service/volumeapi"
)

// Preview returns what would happen to services if they were created or updated:
// whether the requests would be rejected, and where the tasks would run. It writes and
// reserves nothing.
func Preview(ctx context.Context, c *control.Control, wishes []api.PreviewRequest) ([]api.Preview, error) {
	if len(wishes) > api.MaxPreviews {
		return nil, control.Invalid("at most %d services can be looked at together, not %d: ask about some of them first", api.MaxPreviews, len(wishes))
	}
	changes := make([]*change, len(wishes))
	for i, w := range wishes {
		if err := validateAuth(w.RegistryAuth.Reveal()); err != nil {
			return nil, err
		}
		changes[i] = newService(w.Spec, w.RegistryAuth.Reveal())
		changes[i].ref, changes[i].remove, changes[i].anyVersion, changes[i].ahead = w.ID, w.Remove, true, w.New
	}
	r := rehearse(ctx, c, changes)
	notes := deploymentNotes(ctx, c, r)
	planned := make([]service.PlannedChange, len(changes))
	for i, made := range r.made {
		planned[i] = service.PlannedChange{Old: made.old, Next: made.next}
	}
	homed := volumeapi.Rehearse(ctx, c, r.last)
	out := service.Preview(homed, planned)
	for i, err := range r.refused {
		if err != nil {
			out[i] = api.Preview{Refused: withoutNewIDs(err.Error(), r.made)}
			continue
		}
		made := r.made[i]
		out[i].Warnings, out[i].Volumes = notes[i], volumeapi.Describe(homed, cmp.Or(made.next, made.old), made.next == nil)
		out[i].Warnings = append(out[i].Warnings, beforeWarnings(made.old, made.next)...)
		if made.old != nil && made.next != nil {
			out[i].Warnings = append(out[i].Warnings, volumeapi.LostProtection(made.old.ID, &made.old.Spec, &made.next.Spec)...)
		}
	}
	return out, nil
}

// withoutNewIDs removes the IDs of services that only the rehearsal created: no user can look them up.
func withoutNewIDs(text string, made []outcome) string {
	for _, o := range made {
		if o.old == nil && o.next != nil {
			text = strings.ReplaceAll(text, " ("+o.next.ID+")", "")
		}
	}
	return text
}

// rehearsal is what changes would lead to.
type rehearsal struct {
	before, after *store.View
	last          *store.Tx // its view is after
	made          []outcome
	refused       []error // that the requests would get; nil for those that succeed
}

// rehearse makes changes one after the other, because two may want the same port, or one may
// want a port that another gives up. It commits nothing.
func rehearse(ctx context.Context, c *control.Control, changes []*change) rehearsal {
	for {
		tx := c.Store.Rehearse()
		r := rehearsal{before: &tx.View, made: make([]outcome, len(changes)), refused: make([]error, len(changes))}
		var open []int
		for i, ch := range changes {
			tx = createAhead(tx, ch.ahead)
			next := tx.Next()
			if r.made[i], r.refused[i] = apply(c, next, ch); r.refused[i] != nil {
				continue
			}
			tx = next
			if r.made[i].open {
				open = append(open, i)
			} else {
				// One that is refused here counts all the same: the last refusal then has what all need.
				r.refused[i] = c.Permit(next)
			}
		}
		if r.last, r.after = tx, &tx.View; len(open) == 0 {
			return r
		}
		var others errgroup.Group
		others.SetLimit(admission.TestsAtOnce)
		for _, i := range open {
			others.Go(func() error {
				ask(ctx, c, changes[i], r.made[i])
				return nil
			})
		}
		_ = others.Wait() // no request fails the others
	}
}

// createAhead creates the objects that services need. Refusals says what would be refused of them.
func createAhead(tx *store.Tx, o *api.NewObjects) *store.Tx {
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
		f.ID = f.Spec.Name // by which services refer to it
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

// deploymentNotes returns what users should know of services that are being deployed, though it is
// no error.
func deploymentNotes(ctx context.Context, c *control.Control, r rehearsal) [][]string {
	notes := make([][]string, len(r.made))
	owner, routes := routeapi.WebPortOwner(r.after), routeapi.Compile(c, r.after)
	var asked sync.WaitGroup
	for i, made := range r.made {
		if r.refused[i] != nil || made.next == nil {
			continue
		}
		s, ok := r.after.Services.Get(made.next.ID)
		if !ok {
			continue // a later request removes it
		}
		notes[i] = slices.Concat(admission.Warnings(r.after, s.Problems), routes.Warnings(s), absentClients(r.after, s), volumeapi.Warnings(r.after, s))
		if owner != nil && asksForRoutes(s.Spec.Labels) { // one line about the user's own router is enough
			notes[i] = append(notes[i], api.OwnRouter(owner.Spec.Name, owner.WebPorts()[0]))
			owner = nil
		}
		var old *swarm.ServiceSpec
		if made.old != nil {
			old = &made.old.Spec
		}
		check := routes.Check(s, old)
		asked.Go(func() { notes[i] = append(notes[i], routeapi.RunCheck(ctx, c, r.before, check)...) })
	}
	asked.Wait()
	return notes
}

func asksForRoutes(labels map[string]string) bool {
	return api.RoutesHTTP(labels) || api.TraefikRoutes(labels)
}

// Refusals checks objects in order, as the requests that create them would, and writes
// nothing.
func Refusals(ctx context.Context, c *control.Control, o api.NewObjects) ([]api.Refusal, error) {
	files := []api.Refusal{}
	check := func(kind api.Kind, spec swarm.ConfigSpec, err error) {
		if err == nil {
			err = ValidateFile(kind, &spec)
		}
		if err == nil {
			err = c.MayCreate(&api.File{Of: kind, Spec: spec})
		}
		if err != nil {
			files = append(files, api.Refusal{Kind: kind, Name: spec.Name, Reason: err.Error()})
		}
	}
	for _, s := range o.Secrets {
		check(api.KindSecret, SecretSpec(s), SecretDriver(s))
	}
	for _, s := range o.Configs {
		check(api.KindConfig, s, nil)
	}
	out := files
	tx := c.Store.Rehearse()
	for _, request := range o.Networks {
		next := tx.Next()
		_, err := networkapi.Put(next, request)
		if err == nil {
			err = c.Permit(next)
		}
		if err != nil {
			out = append(out, api.Refusal{Kind: api.KindNetwork, Name: request.Name, Reason: err.Error()})
			continue
		}
		tx = next
	}
	return out, nil
}
