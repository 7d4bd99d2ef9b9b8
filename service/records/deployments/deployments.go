// Package deployments stores the deployments that the leader runs, and their logs. Package deployapi runs them.
package deployments

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Of returns the deployments of a stack, the oldest first.
func Of(v *store.View, stack string) []*api.StoredDeployment {
	bySequence := func(a, b *api.StoredDeployment) int { return cmp.Compare(a.Sequence, b.Sequence) }
	return slices.SortedFunc(v.Deployments.By(store.ByStack, stack), bySequence)
}

// Last returns the newest deployment of a stack, or nil. All others have finished.
func Last(v *store.View, stack string) *api.StoredDeployment {
	all := Of(v, stack)
	if len(all) == 0 {
		return nil
	}
	return all[len(all)-1]
}

// InProgress returns the deployment of a stack that has no result yet, or nil.
func InProgress(v *store.View, stack string) *api.StoredDeployment {
	if last := Last(v, stack); last != nil && !last.Status.HasEnded() {
		return last
	}
	return nil
}

// Superseded returns the error of a deployment that a later one has replaced.
func Superseded(stack string) error {
	err := errdefs.ErrConflict.WithMessage(fmt.Sprintf("a later deployment, rollback or removal of stack %s has replaced this one, "+
		"which makes no further changes: see 'shoal stack history %[1]s'", stack))
	return api.WithReason(err, api.Reason{Code: api.ReasonSuperseded, Name: stack})
}

func canceledEarly(stack string) error {
	err := errdefs.ErrConflict.WithMessage("the deployment of stack " + stack + " was canceled before it changed a service")
	return api.WithReason(err, api.Reason{Code: api.ReasonCanceled, Name: stack})
}

// CheckNumber returns an error if the deployment with a number must stop.
func CheckNumber(order *api.StoredStack, number uint64) error {
	switch {
	case number < order.Winner:
		return Superseded(order.Stack)
	case number > order.Winner && number <= order.Canceled:
		return canceledEarly(order.Stack)
	}
	return nil
}

// ErrorOf returns the error of a deployment that has ended, or nil.
func ErrorOf(v *store.View, d *api.StoredDeployment) *api.DeploymentError {
	if d.Status.Result == api.ReleaseSuperseded {
		err := Superseded(d.Status.Stack)
		return &api.DeploymentError{Message: err.Error(), Status: http.StatusConflict, Reason: api.ErrorReason(err)}
	}
	if log, ok := v.DeploymentLogs.Get(d.ID); ok && d.Status.HasEnded() {
		return log.Error
	}
	return nil
}

// Cancel has the leader stop a deployment in progress, and revert it with the rights of a caller. It reports false if the
// deployment is already being reverted.
func Cancel(tx *store.Tx, d *api.StoredDeployment, by api.Submitter) (bool, error) {
	if d.Status.Phase != api.DeploymentRunning || d.CanceledBy != nil {
		return false, nil
	}
	d = api.Clone(d)
	d.CanceledBy = &by
	return true, tx.Put(d)
}

// Finish stores a deployment as finished, and deletes what only its execution has needed. It modifies d, which must be a
// copy. A deployment without a result counts as superseded.
func Finish(tx *store.Tx, d *api.StoredDeployment, now time.Time) error {
	if d.Status.Result == api.ReleaseDeploying {
		d.Status.Result, d.Status.EndedAt = api.ReleaseSuperseded, now.UTC()
	}
	err := deleteRequest(tx, d)
	kept := api.StoredDeployment{
		Meta: d.Meta, Status: d.Status, Sequence: d.Sequence, Number: d.Number, Rollback: d.Rollback, Images: d.Images,
		CrashedBefore: d.CrashedBefore,
	}
	kept.Status.Phase = api.DeploymentFinished
	return errors.Join(err, tx.Put(&kept))
}

// Delete removes a deployment with its request and its log.
func Delete(tx *store.Tx, d *api.StoredDeployment) error {
	return errors.Join(deleteRequest(tx, d), tx.Delete(api.KindDeploymentLog, d.ID), tx.Delete(api.KindDeployment, d.ID))
}

func deleteRequest(tx *store.Tx, d *api.StoredDeployment) (err error) {
	for _, id := range d.RequestChunks {
		err = errors.Join(err, tx.Delete(api.KindChunk, id))
	}
	return err
}
