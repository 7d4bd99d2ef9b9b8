package console

import (
	"context"
	"fmt"
	"net/url"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// operation is one execution of an action that a user started in the web console. It runs with that user's
// permissions.
type operation struct {
	manage.Client
	form   url.Values
	output capturedOutput
	next   string // next overrides action.next.
	secret string // secret is a value that the result page shows once, such as a new token.
}

// actionFunc performs an action that a user started in the web console. It prints the same output as the
// equivalent CLI command with --detach, because the web page already shows the progress.
type actionFunc func(ctx context.Context, o *operation) error

func (o *operation) service() string   { return o.form.Get("service") }
func (o *operation) node() string      { return o.form.Get("node") }
func (o *operation) print(line string) { o.output.addLine(line) }

// report prints the given line if err is nil, meaning that the action succeeded. It returns err unchanged.
func (o *operation) report(line string, err error) error {
	if err == nil {
		o.print(line)
	}
	return err
}

func scaleService(ctx context.Context, o *operation) error {
	n, err := manage.ParseReplicas(o.form.Get("replicas"))
	if err == nil {
		_, err = o.Scale(ctx, o.service(), n)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", o.service(), err)
	}
	o.print(fmt.Sprintf("%s scaled to %d", o.service(), n))
	return nil
}

// changeState returns the action that starts, stops or restarts a service.
func changeState(change func(manage.Client, context.Context, string) (made manage.Change, nothing string, err error)) actionFunc {
	return func(ctx context.Context, o *operation) error {
		_, nothing, err := change(o.Client, ctx, o.service())
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", o.service(), err)
		case nothing != "":
			o.print(o.service() + " " + nothing)
		default:
			o.print(o.service())
		}
		return nil
	}
}

func rollBack(ctx context.Context, o *operation) error {
	_, err := o.RollBack(ctx, o.service())
	return o.report(o.service(), err)
}

func rollBackTo(ctx context.Context, o *operation) error {
	_, err := o.RollBackTo(ctx, o.service(), o.form.Get("revision"))
	return o.report(o.service(), err)
}

func runJob(ctx context.Context, o *operation) error {
	if _, err := o.RunJob(ctx, o.service()); err != nil {
		return fmt.Errorf("%s: %w", o.service(), err)
	}
	o.print(o.service())
	return nil
}

// promoteCanary updates a service to the version that its canary runs. It always waits for the update to
// finish, because the canary must keep running until the service has converged.
func promoteCanary(ctx context.Context, o *operation) error {
	if err := api.RefuseUnanswered(o.PromotionQuestions(ctx, o.service())...); err != nil {
		return err
	}
	return o.report(o.PromoteCanary(ctx, o.service(), func(made manage.Change, name string) error {
		return o.Wait(ctx, made.Service, name, health.WatchRollout(name, made.Rollout), manage.WaitOptions{})
	}))
}

func abortCanary(ctx context.Context, o *operation) error {
	return o.report(o.AbortCanary(ctx, o.service()))
}

func removeService(ctx context.Context, o *operation) error {
	return o.report(o.service(), o.Docker.ServiceRemove(ctx, o.service()))
}

func drainNode(ctx context.Context, o *operation) error {
	if err := warnOfDrain(ctx, o.Client, o.node()); err != nil {
		return err
	}
	return o.setAvailability(ctx, swarm.NodeAvailabilityDrain)
}

func warnOfDrain(ctx context.Context, c manage.Client, name string) error {
	node, _, err := c.CheckDrain(ctx, name)
	if err != nil {
		return err
	}
	// Drain the node even if its volumes cannot be listed. The leader may run a release that cannot list
	// volumes, or the user may not have permission to list them.
	if volumes, err := c.VolumesOn(ctx, node.ID); err == nil {
		if pinned := manage.PinnedServices(node.Description.Hostname, volumes); pinned != "" {
			c.OnWarning(pinned + manage.PinnedServicesWait)
		}
	}
	return nil
}

func activateNode(ctx context.Context, o *operation) error {
	return o.setAvailability(ctx, swarm.NodeAvailabilityActive)
}

func (o *operation) setAvailability(ctx context.Context, availability swarm.NodeAvailability) error {
	_, err := o.ChangeNode(ctx, o.node(), func(n *swarm.NodeSpec) (bool, error) {
		n.Availability = availability
		return true, nil
	})
	return o.report(o.node(), err)
}

func setRole(role swarm.NodeRole) actionFunc {
	return func(ctx context.Context, o *operation) error {
		return o.report(o.SetRole(ctx, o.node(), role))
	}
}

func removeNode(ctx context.Context, o *operation) error {
	return o.report(o.node(), o.Docker.NodeRemove(ctx, o.node(), swarm.NodeRemoveOptions{}))
}
