package deployments

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// kept is how many deployments of a stack are stored.
const kept = 10

// ErrBusy is the error for a submission that must wait, because it may not supersede the stack's current deployment.
var ErrBusy = api.WithCode(errdefs.ErrConflict.WithMessage("another deployment of the stack is in progress"), api.ReasonStackBusy)

// Submission is a deployment that has been accepted, but not stored yet.
type Submission struct {
	Stack     string
	Request   api.DeploymentRequest
	Submitter api.Submitter
	Who       string // Who describes the submitter to people.
	Now       time.Time
	// MayOnlyCreate is set if the submitter may not update the stack's services, and so may not stop their deployments.
	MayOnlyCreate bool
	// Also, if set, makes further changes in the transaction that stores the deployment.
	Also func(*store.Tx) error
}

// Submit stores a deployment. In the same transaction, the deployment takes over the stack from earlier ones, so that an
// earlier deployment is never stopped without a successor.
func Submit(ctx context.Context, s *store.Store, sub Submission) (status api.DeploymentStatus, err error) {
	if earlier, ok := s.View().Deployments.One(store.ByName, sub.Request.ID); ok {
		return repeated(earlier, sub.Stack)
	}
	d, chunks, err := sub.objects()
	if err != nil {
		return status, err
	}
	// Only a small last chunk is sure to fit into one Raft entry together with the other objects. If the submission fails,
	// secrets.CollectFiles removes the chunks that were written ahead.
	for ; len(chunks) > 0 && len(chunks[0].Data.Reveal()) > api.ChunkSize/2; chunks = chunks[1:] {
		if err := s.Update(ctx, func(tx *store.Tx) error { return tx.Put(chunks[0]) }); err != nil {
			return status, err
		}
	}
	err = s.Update(ctx, func(tx *store.Tx) (err error) {
		if earlier, ok := tx.Deployments.One(store.ByName, sub.Request.ID); ok {
			status, err = repeated(earlier, sub.Stack)
			return err
		}
		next := api.Clone(d)
		if next.Number, err = sub.takeOver(tx); err != nil {
			return err
		}
		if last := Last(&tx.View, sub.Stack); last != nil && !next.Status.GoesBack() {
			next.Earlier = Watches(&tx.View, last, sub.Now)
		}
		if next.Sequence, err = sub.endEarlier(tx); err != nil {
			return err
		}
		if last := Last(&tx.View, sub.Stack); last != nil && (next.Status.GoesBack() || sub.MayOnlyCreate) {
			next.Rollback = last.Rollback // Neither submission may reset the policy of the stack.
		}
		for _, chunk := range chunks {
			err = errors.Join(err, tx.Put(api.Clone(chunk)))
		}
		if sub.Also != nil {
			err = errors.Join(err, sub.Also(tx))
		}
		status = next.Status
		return errors.Join(err, tx.Put(next))
	})
	return status, err
}

// repeated answers a request that a client has sent again, because it did not get the first response.
func repeated(earlier *api.StoredDeployment, stack string) (api.DeploymentStatus, error) {
	if earlier.Status.Stack != stack {
		text := fmt.Sprintf("ID %s of the deployment is already in use: choose a random ID", earlier.Status.ID)
		return api.DeploymentStatus{}, errdefs.ErrAlreadyExists.WithMessage(text)
	}
	return earlier.Status, nil
}

func (sub Submission) objects() (*api.StoredDeployment, []*api.Chunk, error) {
	r := &sub.Request
	var data bytes.Buffer
	packer := gzip.NewWriter(&data)
	if err := errors.Join(json.NewEncoder(packer).Encode(r), packer.Close()); err != nil {
		return nil, nil, fmt.Errorf("encode the deployment: %w", err)
	}
	d := &api.StoredDeployment{
		Meta: api.Meta{ID: api.NewID()},
		Status: api.DeploymentStatus{
			ID: r.ID, Stack: sub.Stack, Time: sub.Now.UTC(), Who: sub.Who, Source: r.Source, Checkout: r.Checkout, RollbackTo: r.RollbackTo,
			Backup: r.Backup, Phase: api.DeploymentRunning, Result: api.ReleaseDeploying,
		},
		Submitter:   sub.Submitter,
		Rollback:    r.Options.Rollback,
		Images:      r.Images,
		RequestSize: data.Len(),
	}
	var chunks []*api.Chunk
	chunks, d.RequestChunks = api.SplitChunks(d.ID, data.Bytes())
	return d, chunks, nil
}

// takeOver makes the deployment the winner in the stack's order, and returns its number. It always writes the order, so
// that of two concurrent submissions, one sees the other.
func (sub Submission) takeOver(tx *store.Tx) (number uint64, err error) {
	order := releases.Stack(&tx.View, sub.Stack)
	number = sub.Request.Number
	mayBeBuilding := order.Last > max(order.Winner, order.Canceled)
	switch {
	case len(sub.Request.Images) > 0 && order.Winner > 0, sub.MayOnlyCreate, sub.Request.Backup != "" && mayBeBuilding:
		// These submissions share the number of the last deployment. A new number would stop a user's deployment that
		// is still building its images.
		number = order.Winner
	case number == 0 && sub.Request.Source == api.SourceOneOff && order.Winner > 0:
		// A one-off command sends the number that was the winner when it read the stack.
		return 0, Superseded(sub.Stack)
	case number == 0:
		order.Last++
		number = order.Last
	case number > order.Last:
		text := fmt.Sprintf("number %d of the deployment was not given out by the leader: leave it out", number)
		return 0, errdefs.ErrInvalidArgument.WithMessage(text)
	}
	if err := CheckNumber(order, number); err != nil {
		return 0, err
	}
	order.Winner = number
	if sub.Request.RollbackTo == 0 && sub.Request.Source != api.SourceOneOff {
		order.Attempt = max(order.Attempt, number)
	}
	return number, tx.Put(order)
}

// endEarlier finishes the earlier deployments of the stack, and deletes the oldest. It returns the next Sequence.
func (sub Submission) endEarlier(tx *store.Tx) (sequence uint64, err error) {
	earlier := Of(&tx.View, sub.Stack)
	for i, d := range earlier {
		sequence = d.Sequence
		switch {
		case sub.mustWaitFor(d):
			return 0, ErrBusy
		case i < len(earlier)+1-kept:
			err = errors.Join(err, Delete(tx, d))
		case d.Status.Phase != api.DeploymentFinished:
			err = errors.Join(err, Finish(tx, api.Clone(d), sub.Now))
		}
	}
	return sequence + 1, err
}

// mustWaitFor reports whether the submission may not take the place of an earlier deployment.
func (sub Submission) mustWaitFor(earlier *api.StoredDeployment) bool {
	if sub.Request.Backup != "" || earlier.Status.Backup != "" {
		return !earlier.Status.HasEnded() // Half a restore would leave code and data that do not belong together.
	}
	if sub.MayOnlyCreate {
		// The watch after a success counts, too, because its revert needs the rights of the earlier submitter.
		isOwn := earlier.CanceledBy == nil && isSameCaller(earlier.Submitter.Requester, sub.Submitter.Requester)
		return earlier.Status.Phase != api.DeploymentFinished && !isOwn
	}
	isPartial := sub.Request.Options.Partial || len(sub.Request.Images) > 0
	return isPartial && !earlier.Status.HasEnded() && !sub.covers(earlier)
}

func isSameCaller(a, b *api.Requester) bool {
	return a != nil && b != nil && a.Means == b.Means && a.Issuer == b.Issuer && a.ID == b.ID && a.Name == b.Name
}

// covers reports whether an automatic update changes all services of an earlier deployment, so that it can take that
// deployment's place without leaving it half done.
func (sub Submission) covers(earlier *api.StoredDeployment) bool {
	for name := range earlier.Images {
		if sub.Request.Images[name] == "" {
			return false
		}
	}
	return len(earlier.Images) > 0
}

// RequestOf returns the request of a deployment that has not finished.
func RequestOf(v *store.View, d *api.StoredDeployment) (request api.DeploymentRequest, err error) {
	data, _ := api.JoinChunks(d.RequestChunks, d.RequestSize, v.Chunks.Get) // If a chunk is missing, decompressing fails.
	text, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = json.NewDecoder(text).Decode(&request)
	}
	if err != nil {
		return request, fmt.Errorf("read the request of the deployment: %w", err)
	}
	request.Number = d.Number
	return request, nil
}
