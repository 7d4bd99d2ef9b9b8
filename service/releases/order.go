package releases

import (
	"strconv"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// These are the name and the labels of the config object that stores the Order of a stack. The object is in the same
// folder as the releases, where managers of all versions hide it from clients, and do not take it for a release.
const (
	orderName   = "sequence" // must be sorted after originName; see OrphanedOrigins
	lastLabel   = "last"
	winnerLabel = "winner"
)

// Order decides between overlapping deployments of one stack; see api.DeploymentHeader.
type Order struct {
	// Last is the number of the deployment that began last.
	Last uint64
	// Winner is the highest number of a deployment that has taken over the stack.
	Winner uint64
	// File is the stored object. It is nil if no deployment of the stack has got a number.
	File *api.File
}

// OrderOf returns the order of a stack's deployments.
func OrderOf(v *store.View, stack string) Order {
	f, ok := v.Configs.One(store.ByName, folder(stack)+orderName)
	if !ok {
		return Order{}
	}
	// Only Put writes these labels, so they are valid numbers.
	last, _ := strconv.ParseUint(f.Spec.Labels[lastLabel], 10, 64)
	winner, _ := strconv.ParseUint(f.Spec.Labels[winnerLabel], 10, 64)
	return Order{Last: last, Winner: winner, File: f}
}

// Put stores the order of a stack's deployments.
func (o Order) Put(tx *store.Tx, stack string) error {
	f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindConfig, Number: 1}
	if o.File != nil {
		f = api.Clone(o.File)
	}
	f.Spec.Name = folder(stack) + orderName
	f.Spec.Labels = map[string]string{lastLabel: strconv.FormatUint(o.Last, 10), winnerLabel: strconv.FormatUint(o.Winner, 10)}
	return tx.Put(f)
}
