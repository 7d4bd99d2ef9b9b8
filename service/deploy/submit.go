package deploy

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// launch makes a plan, has the leader run it, and waits for the result.
func (d *deployment) launch(ctx context.Context, makePlan func() (*Plan, error)) error {
	if err := d.takeNumber(ctx); err != nil {
		return d.refuse(ctx, err)
	}
	if err := d.awaitRestore(ctx); err != nil {
		return d.refuse(ctx, err)
	}
	plan, err := d.acceptedPlan(ctx, makePlan)
	if err != nil && d.hasMetOutage && api.ReasonOf(err).Code == "" {
		err = api.WithCode(err, api.ReasonRegistryOutage)
	}
	if err == nil {
		err = d.prepare(ctx, plan)
	}
	if err == nil {
		err = d.submit(ctx, plan)
	}
	if err != nil {
		return d.refuse(ctx, err)
	}
	if d.OnlySubmit {
		return nil
	}
	return d.awaitSubmitted(ctx, plan)
}

// refuse returns the error of a deployment that has changed no service. The deployment must be the stack's last attempt, which
// it is unless it was not announced as one, or a later deployment has ended. Rollbacks and one-off commands are no attempts.
func (d *deployment) refuse(ctx context.Context, err error) error {
	hasAttempt := d.Number != 0 && !d.MayDeployNothing
	if api.ReasonOf(err).Code == api.ReasonSuperseded {
		hasAttempt = d.isDeploying(ctx, d.stack.Name)
	}
	if d.isRollback || d.OneOff || hasAttempt {
		return err
	}
	return d.RecordRefusal(ctx, d.stack.Name, d.stack.Origin, err)
}

// acceptedPlan returns a plan that neither the cluster nor the user has refused.
func (d *deployment) acceptedPlan(ctx context.Context, makePlan func() (*Plan, error)) (*Plan, error) {
	plan, err := makePlan()
	if err != nil {
		return nil, err
	}
	if err := plan.Refused(); err != nil {
		return nil, err
	}
	return plan, d.confirmPlan(ctx, plan)
}

// prepare reports the warnings of an accepted plan, and takes the steps that need the client's files.
func (d *deployment) prepare(ctx context.Context, plan *Plan) error {
	d.warnOfPlan(plan)
	d.emit(Applying{Plan: plan})
	if err := d.uploadFiles(ctx); err != nil {
		return err
	}
	return d.copyLocalContent(ctx, plan)
}

// submit hands the deployment to the leader. If the caller may not supersede the stack's current deployment, submit waits
// until that deployment has finished.
func (d *deployment) submit(ctx context.Context, plan *Plan) error {
	request, err := d.submissionFor(ctx, plan)
	if err != nil {
		return err
	}
	mayWait := d.stack.IsPartial || d.OneOff
	began, refusals := time.Now(), 0
	for isFirst := true; ; isFirst = false {
		request.Options.Partial = mayWait && !d.coversRunning(ctx)
		err := d.send(ctx, request)
		code := api.ReasonOf(err).Code
		if code == api.ReasonUnanswered {
			refusals++
		}
		if code == api.ReasonOutOfSequence || code == api.ReasonUnanswered && refusals < observe.ChangeTries {
			// The cluster has changed since the plan was made, so the leader needs further digests or answers.
			made, err := d.askLeader(ctx, d.stack, &plan.input)
			if err == nil {
				err = d.confirmPlan(ctx, planOf(d.stack, 0, made))
			}
			if err != nil {
				return err
			}
			if request, err = d.submissionFor(ctx, plan); err != nil {
				return err
			}
			continue
		}
		if d.Number != 0 && !d.OneOff && api.ReasonOf(err).Code == api.ReasonStackBusy {
			if err := d.awaitTurn(ctx); err != nil {
				return err
			}
			continue
		}
		// Any other conflict of a deployment with a number means that it was superseded or canceled.
		if d.Number != 0 || d.OneOff || !errdefs.IsConflict(err) {
			return err
		}
		if isFirst {
			d.emit(events.Notice(fmt.Sprintf("Waiting until the current deployment of stack %s has finished, up to five minutes "+
				"after its success, because your role may not update services: see 'shoal stack deployments %[1]s'", d.stack.Name)))
		}
		// The watch for crashes after a success ends within minutes, so it does not count against the timeout.
		isTimedOut := d.Timeout > 0 && time.Since(began) >= d.Timeout && d.isDeploying(ctx, d.stack.Name)
		if isTimedOut || !notify.Sleep(ctx, busyInterval) {
			return err
		}
	}
}

// busyInterval is the time between two submissions to a stack that is busy.
const busyInterval = time.Second

// send repeats a submission whose outcome is unknown, which the ID makes safe.
func (d *deployment) send(ctx context.Context, request api.DeploymentRequest) error {
	for began := time.Now(); ; {
		_, err := d.Cluster.SubmitDeployment(ctx, d.stack.Name, request)
		if !isLeaderLost(err) {
			return err
		}
		if time.Since(began) >= leaderTimeout || !notify.Sleep(ctx, retryInterval) {
			return fmt.Errorf("cannot tell whether the cluster has got the deployment: see 'shoal stack deployments %s': %w", d.stack.Name, err)
		}
	}
}

// newRequest returns the fields that all requests of the deployment have.
func (d *deployment) newRequest() api.DeploymentRequest {
	request := api.DeploymentRequest{
		ID: d.id, Number: d.Number, Source: d.stack.Source, Checkout: d.stack.Checkout,
		NamesStack: d.NamesStack, OnlyVariables: d.onlyVariables,
		Options: api.DeploymentOptions{
			Prune: d.Prune, IgnoreOrphans: d.IgnoreOrphans, Unattended: d.Unattended, Detach: d.Detach, Timeout: d.Timeout,
			IfIndex: d.IfIndex, Points: d.RestorePoints,
		},
	}
	if d.RollBackOnFailure {
		request.Options.Rollback = api.RollbackAlways
	}
	request.Options.CopyData = d.asPreview != nil && d.asPreview.withData
	if d.OneOff {
		request.Source = api.SourceOneOff
	}
	return request
}

// submissionFor returns the request with which the leader does what a plan says.
func (d *deployment) submissionFor(ctx context.Context, plan *Plan) (request api.DeploymentRequest, err error) {
	redaction, omitted := redactionOf(d.Decrypted)
	if omitted > 0 {
		d.warn(fmt.Sprintf("the decrypted values take more than %d MiB: the longest values (%d) are not redacted in the "+
			"deployment's log if a task prints them", events.MaxRedaction>>20, omitted))
	}
	if plan.release != 0 {
		request = d.newRequest()
		request.RollbackTo, request.Options.FromPoint = plan.release, plan.point.ID
	} else {
		stack := *d.stack
		if stack.Sources != nil && stack.Sources.Compose {
			stack.Sources = d.withWarnings(*stack.Sources, plan)
		}
		if d.OneOff && len(plan.Existing) > 0 && !plan.changesServices() {
			stack.Sources = nil // The working copy must not replace the files and values that the services were deployed from.
		}
		request, err = d.requestFor(ctx, &stack, plan.input)
	}
	request.Answered = d.answered
	request.Output, request.Redaction = d.Decrypted.Text(d.shown.text), redaction
	return request, err
}

// maxTranscript limits the part of a deployment's log that the client sends, in bytes.
const maxTranscript = 32 << 10

// transcript keeps the end of the text that a client has shown.
type transcript struct{ text string }

func (t *transcript) add(event events.Event) {
	output, isOutput := event.(BuildOutput)
	switch text := event.String(); {
	case isOutput:
		t.text += output.Text
	case events.EntryOf(event).Type == api.EventWarning:
		t.text += "WARNING: " + text + "\n"
	case text != "":
		t.text += text + "\n"
	}
	if over := len(t.text) - maxTranscript; over > 0 {
		_, t.text, _ = strings.Cut(t.text[over:], "\n")
	}
}
