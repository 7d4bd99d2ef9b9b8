package serviceapi

import (
	"context"
	"errors"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// errDataUnchecked aborts the transaction of an update until the nodes have told whether it leaves data behind.
var errDataUnchecked = errors.New("the nodes must be asked about the service's data first")

// needsDataCheck reports whether an update must pass checkData. Docker's clients cannot ask, so they get what they request.
// The questions of a deployment are checked when it is submitted.
func (ch *change) needsDataCheck(ctx context.Context, made outcome) bool {
	_, canAsk := control.AnsweredOf(ctx)
	isExempt := ch.inDeployment || ch.Rollback || ch.restored != nil || ch.promotes != ""
	if !canAsk || isExempt || ch.isDataChecked || made.old == nil || made.next == nil || made.next.Spec.Labels[api.CanaryOfLabel] != "" {
		return false
	}
	return volumeapi.MayReplaceData(orchestrator.PlannedChange{Old: made.old, Next: made.next})
}

// checkData refuses an update that would start a service without its data, unless the user has confirmed that.
func (ch *change) checkData(ctx context.Context, c *control.Control, made outcome) error {
	ch.isDataChecked = true
	answered, _ := control.AnsweredOf(ctx)
	questions := volumeapi.ReplacedData(ctx, c, c.View(), []orchestrator.PlannedChange{{Old: made.old, Next: made.next}})
	return api.RefuseUnanswered(answered.Open(questions[0])...)
}
