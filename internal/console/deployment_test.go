package console

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The deployment was not submitted through this console, as after a restart of the daemon or on another node.
func TestProgressPageShowsTheStoredDeployment(t *testing.T) {
	f := newShopFixture(t)
	events := []api.DeploymentEvent{{Type: api.EventWriting, Text: "Updating shop_web"}, {Type: api.EventWarning, Text: "no restore point"}}
	store := func(phase api.DeploymentPhase, result api.ReleaseResult, failure *api.DeploymentError) {
		status := api.DeploymentStatus{ID: "d1", Stack: "shop", Who: "token ci", Phase: phase, Result: result}
		f.answers["/shoal/stacks/shop/deployments"] = []api.DeploymentStatus{status}
		f.answers["/shoal/deployments/d1"] = api.DeploymentUpdate{Status: status, Events: events, Error: failure}
	}
	store(api.DeploymentRunning, api.ReleaseDeploying, nil)
	f.open("deploy/shop", "", "Deploying shop", "by token ci", "Updating shop_web", "Warnings", "no restore point")
	store(api.DeploymentWatching, api.ReleaseSucceeded, nil)
	f.open("deploy/shop", "", "shop is deployed")
	store(api.DeploymentFinished, api.ReleaseFailed, &api.DeploymentError{Message: "no space left"})
	page := f.open("deploy/shop", "", "The deployment of shop failed", "What went wrong", "no space left")
	if strings.Contains(page, `http-equiv="refresh"`) {
		t.Error("the page still waits for the deployment")
	}
}
