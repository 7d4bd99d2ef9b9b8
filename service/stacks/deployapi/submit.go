package deployapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/stacks/planning"
)

// readRequest reads the body itself, because a deployment may be larger than other requests.
func readRequest(r feature.Request) (request api.DeploymentRequest, err error) {
	if err := requireUpgradedManagers(r.Control.View()); err != nil {
		return request, err
	}
	body := json.NewDecoder(http.MaxBytesReader(nil, r.HTTP.Body, api.MaxDeploymentRequest))
	body.DisallowUnknownFields()
	err = body.Decode(&request)
	if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
		const text = "the specs, secrets and configs of the stack take more than %d MiB: split the stack"
		return request, control.Invalid(text, api.MaxDeploymentRequest>>20)
	}
	if err != nil {
		return request, control.Invalid("invalid JSON: %v", err)
	}
	return request, validate(&request)
}

// requireUpgradedManagers refuses deployments while a manager could become the leader that would not know how to continue them.
func requireUpgradedManagers(v *store.View) error {
	for _, n := range v.Managers() {
		if !n.Supports(api.Version07) {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`stacks cannot be deployed or rolled back while manager %s runs an older version of shoal: upgrade it with "shoal swarm upgrade", `+
					`or demote it with "shoal node demote %[1]s"`, cmp.Or(n.Spec.Name, n.Description.Hostname, n.ID)))
		}
	}
	return nil
}

func handlePlan(r feature.Request) (any, error) {
	if err := checkStack(r.Control, access.Read, r.Ref); err != nil {
		return nil, err
	}
	request, err := readRequest(r)
	if err != nil {
		return nil, err
	}
	in, err := planner.InputOf(r.Ref, &request)
	if err != nil {
		return nil, err
	}
	plan, err := planning.DryRun(r.HTTP.Context(), r.Control, in)
	// This is only a note, because a dry run is the way to review changes before they are committed.
	if refusal := checkProtection(r.Control, r.Ref, &request); refusal != nil {
		plan.Notes = append(plan.Notes, "this deployment would be refused: "+refusal.Error())
	}
	return plan, err
}

func handleSubmit(r feature.Request) (any, error) {
	verb := access.Update
	if r.Control.MayOnlyCreate(r.Ref) {
		verb = access.Create // Each step of the deployment checks the submitter's rights.
	}
	if err := checkStack(r.Control, verb, r.Ref); err != nil {
		return nil, err
	}
	request, err := readRequest(r)
	if err != nil {
		return nil, err
	}
	if verb == access.Create && (request.RollbackTo != 0 || request.Options.CopyData) {
		return nil, r.Control.MayNot("update the services of stack %s, which rollbacks and --with-data need", r.Ref)
	}
	if err := checkProtection(r.Control, r.Ref, &request); err != nil {
		return nil, err
	}
	if err := checkIndex(r.Control, r.Ref, &request); err != nil {
		return nil, err
	}
	if err := checkRestoredVariables(r.Control.View(), r.Ref, &request); err != nil {
		return nil, err
	}
	if request, err = pin(r.HTTP.Context(), r.Control, r.Ref, request); err != nil {
		return nil, err
	}
	return r.Control.SubmitDeployment(r.HTTP.Context(), r.Ref, request)
}

// pin returns a request with the specs that the leader's plan chooses. It refuses a request with an open question.
func pin(ctx context.Context, c *control.Control, stack string, request api.DeploymentRequest) (api.DeploymentRequest, error) {
	if _, isRepeated := c.View().Deployments.One(store.ByName, request.ID); isRepeated || request.RollbackTo != 0 {
		return request, nil
	}
	in, err := planner.InputOf(stack, &request)
	if err != nil {
		return request, err
	}
	plan, err := planning.Plan(ctx, c, in, planner.ForPinning)
	if err != nil {
		return request, err
	}
	pinned, err := planner.Pin(request, plan)
	if err != nil {
		return request, err
	}
	// The client's dry run may be outdated, and a direct caller of the API may have made none.
	if plan, err = planning.Plan(ctx, c, in, planner.ForDryRun); err != nil {
		return request, err
	}
	return pinned, api.RefuseUnanswered(request.Answered.Open(plan.Questions)...)
}

// checkProtection refuses a request that a protected stack does not accept, before it can supersede another deployment. The
// dry run checks the single changes.
func checkProtection(c *control.Control, stack string, request *api.DeploymentRequest) error {
	if _, isRepeated := c.View().Deployments.One(store.ByName, request.ID); isRepeated || !releases.IsProtected(c.View(), stack) {
		return nil
	}
	if request.Options.FromPoint != "" {
		if err := c.MayOverrideProtection(stack, "roll back the data"); err != nil {
			return fmt.Errorf("%w. To roll back only the services, use --with-data=false", err)
		}
	}
	return request.CheckForProtectedStack(stack)
}

// checkIndex refuses a request whose plan is outdated, before it can supersede the deployment that has outdated it.
func checkIndex(c *control.Control, stack string, request *api.DeploymentRequest) error {
	_, isRepeated := c.View().Deployments.One(store.ByName, request.ID)
	if request.Options.IfIndex == nil || isRepeated {
		return nil
	}
	return c.Holds(control.Precondition{Stack: stack, Index: *request.Options.IfIndex})
}

// checkRestoredVariables refuses a deployment that has read a variable before a restore replaced it. The restored database
// would not accept the other password, for example.
func checkRestoredVariables(v *store.View, stack string, request *api.DeploymentRequest) error {
	last := deployments.Last(v, stack)
	if last == nil || last.Status.Backup == "" {
		return nil
	}
	var sent struct{ Sources api.ComposeSources }
	_ = json.Unmarshal(request.Stack, &sent) // A rollback has no stack, and the plan reports an invalid one.
	for _, read := range sent.Sources.Variables {
		if stored, exists := api.FindVariable(v.VariablesOf(stack), read.Name); exists && stored.Value != read.Value {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("stack %s was restored from backup %s, and variable %s no longer "+
				"has the value that this deployment has read; nothing was deployed: repeat the command", stack, last.Status.Backup, read.Name))
		}
	}
	return nil
}

// checkStack checks the name of a stack, and the caller's right to do something with its services.
func checkStack(c *control.Control, verb access.Verb, stack string) error {
	if err := c.May(verb, access.Services, "", stack); err != nil {
		return err
	}
	if len(stack) > control.MaxNameLen {
		return control.Invalid("the name of the stack has %d characters: it must have at most %d", len(stack), control.MaxNameLen)
	}
	return nil
}

// maxSource limits the source of a deployment, which is stored with its status.
const maxSource = 1000

var (
	validID     = lazyregexp.New(`^[0-9a-zA-Z]{1,40}$`)
	validCommit = lazyregexp.New(`^[0-9a-f]{0,64}$`)
)

// validate checks what is stored outside the request. The planner checks the stack.
func validate(r *api.DeploymentRequest) error {
	switch {
	case !validID().MatchString(r.ID):
		return control.Invalid("ID %.50q of the deployment: must have 1 to 40 letters and digits", r.ID)
	case len(r.Images) > 0 || len(r.After) > 0:
		return control.Invalid("Images and After of a deployment are only for automatic image updates: send a Stack")
	case r.Backup != "":
		return control.Invalid("Backup %.50q of the deployment: only the cluster sets it: use POST /shoal/restores", r.Backup)
	case len(r.Stack) > 0 == (r.RollbackTo != 0):
		return control.Invalid("a deployment needs either Stack or RollbackTo")
	case r.Options.FromPoint != "" && r.RollbackTo == 0, r.Options.CopyData && r.RollbackTo != 0:
		return control.Invalid("Options.FromPoint of a deployment needs RollbackTo, and Options.CopyData needs a Stack")
	case !control.OneOf(r.Options.Points, "", api.PointsAuto, api.PointsAlways, api.PointsNever):
		return control.Invalid("Options.Points %.50q of the deployment: must be auto, always, never or empty", r.Options.Points)
	case len(r.Source) > maxSource:
		return control.Invalid("Source %.50q of the deployment: must have at most %d bytes", r.Source, maxSource)
	case events.RedactionSize(r.Redaction) > events.MaxRedaction:
		return control.Invalid("Redaction of the deployment takes %d bytes: must take at most %d MiB",
			events.RedactionSize(r.Redaction), events.MaxRedaction>>20)
	case !validCommit().MatchString(r.Checkout.Commit):
		return control.Invalid("Checkout.Commit %.70q of the deployment: must be the hash of a commit", r.Checkout.Commit)
	case !control.OneOf(r.Checkout.State, "", api.CheckoutClean, api.CheckoutModified):
		return control.Invalid("Checkout.State %.50q of the deployment: must be clean or modified", r.Checkout.State)
	case !control.OneOf(r.Options.Rollback, "", api.RollbackAlways):
		return control.Invalid("Options.Rollback %.50q of the deployment: must be always or empty", r.Options.Rollback)
	}
	return nil
}

func handleCancel(ctx context.Context, c *control.Control, in feature.Path) (status api.DeploymentStatus, err error) {
	if err := checkStack(c, access.Update, in.Ref); err != nil {
		return status, err
	}
	if v := c.View(); deployments.InProgress(v, in.Ref) == nil {
		order := releases.Stack(v, in.Ref)
		c.Preparations.AwaitActivity(ctx, in.Ref, max(order.Winner, order.Canceled))
	}
	var canceledUpTo uint64
	err = c.Store.Update(ctx, func(tx *store.Tx) (err error) {
		d := deployments.InProgress(&tx.View, in.Ref)
		if d == nil {
			status, canceledUpTo, err = cancelPreparations(ctx, c, tx, in.Ref)
			return err
		}
		status, canceledUpTo = d.Status, 0
		if isCanceled, err := deployments.Cancel(tx, d, c.Submitter()); !isCanceled || err != nil {
			return err
		}
		entry := c.Caller().Entry("cancel", string(api.KindDeployment), in.Ref)
		entry.ID, entry.Stack = d.Status.ID, in.Ref
		return audit.Record(tx, []api.AuditEntry{entry})
	})
	if err != nil {
		return status, err
	}
	c.Preparations.Interrupt(in.Ref, canceledUpTo)
	if status.Stack == "" {
		err = errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"no deployment of stack %s is in progress: to undo a finished deployment, run 'shoal stack rollback %[1]s'", in.Ref))
	}
	return status, err
}

// cancelPreparations cancels the deployments that have begun and are not submitted yet, and returns the highest number among
// them. That includes clients that are silent at the moment, but the status is zero unless a client is known to be at work.
func cancelPreparations(ctx context.Context, c *control.Control, tx *store.Tx, stack string) (api.DeploymentStatus, uint64, error) {
	order := releases.Stack(&tx.View, stack)
	if order.Last <= max(order.Winner, order.Canceled) {
		return api.DeploymentStatus{}, 0, nil
	}
	var status api.DeploymentStatus
	if c.IsPreparing(ctx, order) {
		status = api.DeploymentStatus{Stack: stack, Phase: api.DeploymentFinished, Result: api.ReleaseCanceled, EndedAt: c.Now().UTC()}
	}
	order.Canceled = order.Last
	entry := c.Caller().Entry("cancel", string(api.KindDeployment), stack)
	entry.Stack = stack
	return status, order.Canceled, errors.Join(tx.Put(order), audit.Record(tx, []api.AuditEntry{entry}))
}
