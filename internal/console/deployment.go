package console

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/health"
)

// The console only submits deployments. Its pages show what the leader has stored, so they are the same on every node.

// deployTimeout is the timeout for a deployment. By then, the deployment has either submitted all services or
// is waiting for a dependency.
const deployTimeout = 15 * time.Minute

// begin submits a draft stack file, unless the stack has changed since its plan. It returns false if that fails, and then
// stores the error in the draft.
func (s *console) begin(d *draft, request *http.Request) bool {
	index, err := strconv.ParseUint(request.PostFormValue("index"), 10, 64)
	if err != nil {
		d.Failed = "The form has no valid plan index. Review the new plan, then deploy again."
		return false
	}
	if err := s.recovering("stack deploy", func() error { return s.submit(d, request, index) }); err != nil {
		d.Failed = d.masked.Error(err).Error()
		return false
	}
	return true
}

func (s *console) submit(d *draft, request *http.Request, index uint64) error {
	v, err := s.visit(request)
	if err != nil {
		return err
	}
	defer v.conn.Close()
	// The user may close the page once the button is pressed.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(request.Context()), deployTimeout)
	defer cancel()
	deployer := deploy.Deployer{Cluster: v.cluster, Ask: d.ask}
	stack, err := d.load(ctx, v.cluster, d.Stack, func(string) {}) // The plan has shown the warnings.
	if err == nil {
		err = deployer.Confirm(ctx, d.inputQuestions...)
	}
	if err != nil {
		if !compose.ValidName(d.Stack) {
			return err
		}
		return deployer.RecordRefusal(ctx, d.Stack, api.Origin{}, err)
	}
	options := d.options()
	options.IfIndex, options.Timeout, options.OnlySubmit = &index, deployTimeout, true
	return deployer.Deploy(ctx, stack, options)
}

// deployment is the data for the page that shows the progress of a stack's last deployment.
type deployment struct {
	Name     string
	Services []api.ServiceOverview
	Ready    int
	// Last is nil if the stack has no stored deployment.
	Last *deploymentLog
}

func loadDeployment(v *visit) (any, error) {
	d := deployment{Name: v.name()}
	all, err := v.cluster.Overview(v.Context(), endpoint.ServiceFilter{})
	if err != nil {
		return nil, err
	}
	for _, service := range all.Services {
		if service.Stack == d.Name {
			d.Services = append(d.Services, service)
			if health.Settled(service.Condition) {
				d.Ready++
			}
		}
	}
	if stored := v.storedDeployments(d.Name); len(stored) > 0 {
		d.Last = v.logOf(stored[0])
	}
	return d, nil
}

// IsRunning reports whether the deployment has no result yet.
func (d deployment) IsRunning() bool { return d.Last != nil && !d.Last.HasEnded() }

// HasFailed reports whether the deployment has ended without success.
func (d deployment) HasFailed() bool { return d.Last != nil && d.Last.HasFailed() }

func (d deployment) httpStatus() int {
	if d.Last == nil && len(d.Services) == 0 {
		return http.StatusNotFound
	}
	return http.StatusOK
}

// Condition returns the overall status of the deployment.
func (d deployment) Condition() api.Condition {
	switch {
	case d.HasFailed():
		return api.Failing
	case d.IsRunning():
		return api.Updating
	}
	return health.OfStack(d.Services)
}
