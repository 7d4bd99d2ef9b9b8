package deployapi

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// maxWait limits how long a request waits for news. The client's next request checks its rights again.
const maxWait = 10 * time.Second

// List returns the deployments of a stack, the newest first.
func List(c *control.Control, stack string) ([]api.DeploymentStatus, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return nil, err
	}
	all := []api.DeploymentStatus{}
	for _, d := range slices.Backward(deployments.Of(c.View(), stack)) {
		all = append(all, d.Status)
	}
	return all, nil
}

func handleEvents(ctx context.Context, c *control.Control, in feature.Query[endpoint.DeploymentEventsParams]) (api.DeploymentUpdate, error) {
	after, err := strconv.ParseUint(cmp.Or(in.Params.After, "0"), 10, 64)
	if err != nil {
		return api.DeploymentUpdate{}, control.Invalid("invalid value %q of after: must be the position of an event", in.Params.After)
	}
	feed := c.Watch(api.KindDeployment)
	defer feed.Close()
	limit := time.NewTimer(maxWait)
	defer limit.Stop()
	for {
		update, changed, err := readUpdate(c, in.Ref, after)
		if err != nil || !in.Params.Wait || len(update.Events) > 0 || update.Status.HasEnded() {
			return update, err
		}
		select {
		case <-changed:
		case <-feed.Ready():
			feed.Take()
		case <-limit.C:
			return update, nil
		case <-ctx.Done():
			return update, ctx.Err()
		}
	}
}

// readUpdate returns the news of a deployment after a position in its log. It reads the status before the events, so that
// a status with a result never comes without the last events.
func readUpdate(c *control.Control, id string, after uint64) (update api.DeploymentUpdate, changed <-chan struct{}, err error) {
	v := c.View()
	d, ok := v.Deployments.One(store.ByName, id)
	if !ok || c.May(access.Read, access.Services, "", d.Status.Stack) != nil {
		return update, nil, control.NotFound(api.KindDeployment, id)
	}
	update.Status, update.Error = d.Status, deployments.ErrorOf(v, d)
	events, isOpen, changed := c.Deployments.Read(d.ID)
	if stored, ok := c.View().DeploymentLogs.Get(d.ID); ok && !isOpen {
		events = stored.Events
	}
	if i := slices.IndexFunc(events, func(e api.DeploymentEvent) bool { return e.Position > after }); i >= 0 {
		update.Events = events[i:]
	}
	return update, changed, nil
}
