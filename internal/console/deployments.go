package console

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// deploymentRow is a deployment that the leader runs or has run.
type deploymentRow struct{ api.DeploymentStatus }

// Color returns the condition whose color represents the deployment's result.
func (d deploymentRow) Color() api.Condition {
	return releaseRow{Release: api.Release{Result: d.Result}}.Color()
}

// Origin says what was deployed.
func (d deploymentRow) Origin() string {
	return releaseRow{Release: api.Release{Source: d.Source, RollbackTo: d.RollbackTo, Checkout: d.Checkout}}.Origin()
}

// MayCancel reports whether canceling the deployment would have an effect.
func (d deploymentRow) MayCancel() bool { return d.Phase == api.DeploymentRunning }

// storedDeployments returns the deployments of a stack, or none if the cluster does not store them yet.
func (v *visit) storedDeployments(stack string) (rows []deploymentRow) {
	// The page is useful without them, so an error is not shown.
	all, _ := v.cluster.Deployments(v.Context(), stack)
	for _, d := range all {
		rows = append(rows, deploymentRow{d})
	}
	return rows
}

// deploymentLog is the data for the page with the log of a stored deployment.
type deploymentLog struct {
	deploymentRow
	// Output is the whole log. Problems repeats its warnings and its error.
	Output, Problems string
}

func loadDeploymentLog(v *visit) (any, error) { return v.deploymentLog(v.PathValue("id")) }

func (v *visit) deploymentLog(id string) (deploymentLog, error) {
	update, err := v.cluster.DeploymentEvents(v.Context(), id, endpoint.DeploymentEventsParams{})
	if err != nil {
		return deploymentLog{}, err
	}
	var output, problems capturedOutput
	for _, e := range update.Events {
		text := events.Entry(e).String()
		if text != "" {
			output.addLine(text)
		}
		if e.Type == api.EventWarning || e.Type == api.EventJobKept || e.Type == api.EventRemovalFailed {
			problems.addLine(text)
		}
	}
	if err := events.ErrorOf(update.Error); err != nil {
		output.addLine(err.Error())
		problems.addLine(err.Error())
	}
	return deploymentLog{deploymentRow{update.Status}, output.String(), problems.String()}, nil
}

// logOf is deploymentLog for a page that is useful without the log.
func (v *visit) logOf(d deploymentRow) *deploymentLog {
	log, err := v.deploymentLog(d.ID)
	if err != nil {
		return &deploymentLog{deploymentRow: d, Output: "The log is not available: " + plain(err), Problems: d.Problem}
	}
	return &log
}

// latestOutput says which output the page of a stack shows. At most one field is set.
type latestOutput struct {
	Stored *deploymentLog
	// Git stands for a deployment from git that the cluster has not stored: it is still building or was refused.
	Git bool
}

// latestOutput chooses the running deployment, or else the newest attempt to deploy. stored is sorted newest first.
func (v *visit) latestOutput(stored []deploymentRow, git *api.GitStatus) latestOutput {
	hasCommit := git != nil && git.Last != nil
	switch {
	case len(stored) == 0 || hasCommit && stored[0].HasEnded() && stored[0].Time.Before(git.Last.StartedAt):
		return latestOutput{Git: hasCommit}
	case stored[0].Result == api.ReleaseSucceeded:
		return latestOutput{}
	}
	return latestOutput{Stored: v.logOf(stored[0])}
}

func cancelDeployment(ctx context.Context, o *operation) error {
	_, err := o.Cluster.CancelDeployment(ctx, o.form.Get("stack"))
	return o.report("The deployment is being canceled.", err)
}
