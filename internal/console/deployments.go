package console

import (
	"context"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy"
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
	Output string
}

func loadDeploymentLog(v *visit) (any, error) { return v.deploymentLog(v.PathValue("id")) }

func (v *visit) deploymentLog(id string) (deploymentLog, error) {
	update, err := v.cluster.DeploymentEvents(v.Context(), id, endpoint.DeploymentEventsParams{})
	if err != nil {
		return deploymentLog{}, err
	}
	var output capturedOutput
	for _, e := range update.Events {
		if text := strings.TrimSuffix(e.Text, "\n"); text != "" {
			output.addLine(text)
		}
	}
	if err := deploy.ErrorOf(update.Error); err != nil {
		output.addLine(err.Error())
	}
	return deploymentLog{deploymentRow{update.Status}, output.String()}, nil
}

// latestOutput says which output the page of a stack shows. At most one field is set.
type latestOutput struct {
	Stored *deploymentLog
	// Own and Git stand for a deployment from the console or from git that the cluster has not stored: it is still
	// building or was refused.
	Own *runStatus
	Git bool
}

// latestOutput chooses the running deployment, or else the newest attempt to deploy. stored is sorted newest first.
func (v *visit) latestOutput(stored []deploymentRow, own runStatus, git *api.GitStatus) (latest latestOutput) {
	var began time.Time
	if own.Known {
		latest, began = latestOutput{Own: &own}, own.Began
	}
	if git != nil && git.Last != nil && !git.Last.StartedAt.Before(began) {
		latest, began = latestOutput{Git: true}, git.Last.StartedAt
	}
	if len(stored) == 0 || stored[0].HasEnded() && stored[0].Time.Before(began) {
		return latest
	}
	if stored[0].Result == api.ReleaseSucceeded {
		return latestOutput{}
	}
	log, err := v.deploymentLog(stored[0].ID)
	if err != nil {
		log = deploymentLog{stored[0], "The log is not available: " + plain(err)}
	}
	return latestOutput{Stored: &log}
}

func cancelDeployment(ctx context.Context, o *operation) error {
	_, err := o.Cluster.CancelDeployment(ctx, o.form.Get("stack"))
	return o.report("The deployment is being canceled.", err)
}
