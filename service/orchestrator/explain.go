package orchestrator

import (
	"cmp"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Explain reports for every node whether it could run one more task of a revision in the given slot. It
// builds the scheduler's state from the store each time, because it is rarely called.
func Explain(v *store.View, r *api.Revision, slot int) ([]scheduler.NodeFit, error) {
	if s, _ := v.Services.Get(r.ServiceID); v.OwnerOf(s) != nil { // One more task of a sidecar means one more of its group.
		main, _ := v.Revisions.Get(v.MainOf(s).Revision)
		r = cmp.Or(main, r)
	}
	q, err := request(v, r)
	if err != nil {
		return nil, err
	}
	s, _ := v.Services.Get(r.ServiceID)
	pin := pinOf(v, s, &r.Spec, slot)
	all := nodesOf(v).Explain(pin.restrict(v, q))
	if err := cmp.Or(pin.refusal(), addressFor(v, r)); err != nil {
		for i := range all {
			if all[i].Why == "" {
				all[i].Why = err.Error()
			}
		}
	}
	return all, nil
}

// addressFor returns an error if one more task of a revision could not get an IP address on any node. It does
// not reserve any address.
func addressFor(v *store.View, r *api.Revision) error {
	networks, err := networksOf(v, &r.Spec)
	if err != nil {
		return err
	}
	l := newLeases(zap.NewNop())
	l.begin(v)
	for _, n := range networks {
		if known, ok := v.Networks.Get(n.id); ok {
			l.setNetwork(known)
		}
		for t := range v.Tasks.By(store.ByNetwork, n.id) {
			l.set(t.ID, taskLeases(t))
		}
		for g := range v.ContainerAttachments.By(store.ByNetwork, n.id) {
			l.set(g.ID, attachmentLeases(g))
		}
	}
	for s := range v.Services.All() {
		l.set(s.ID, vipLeases(s))
	}
	_, err = l.attach("", networks)
	return err
}
