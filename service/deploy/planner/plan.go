package planner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// Plan is what deploying a stack would do.
type Plan struct {
	api.DeploymentPlan
	// Stack is the stack of the request, with the order that the plan has chosen. For a rollback, it has the services of the
	// target release.
	Stack *compose.Stack
	// Operations are the steps, in order. A later service may be deployed before a service that waits for a dependency.
	Operations []Operation
	// Present has the specs of the services that the stack had when the plan was made.
	Present []swarm.ServiceSpec
	// IDs has the existing networks, secrets and configs that services can refer to.
	IDs IDs
	// RemovedFirst holds the takeovers whose old service is removed at the start.
	RemovedFirst []*Takeover
	// Release is the number of the stack release that a rollback restores. It is 0 for an ordinary deployment.
	Release uint64

	// returning has the last specs of the services that the plan creates again after "down", by name.
	returning map[string]swarm.ServiceSpec
}

// These are the actions that a deployment can take on an object of the stack.
const (
	Unchanged = "unchanged"
	Create    = "create"
	InPlace   = "change"  // tasks keep running
	Replace   = "replace" // tasks are replaced
	Remove    = "remove"
)

// Verb is the action, such as create or remove, that one step of a deployment plan performs on its object.
type Verb string

// These are the actions that a step of a deployment plan can perform.
const (
	VerbCreate Verb = "create"
	VerbUpdate Verb = "update"
	VerbRemove Verb = "remove"
	// VerbRestore returns an object to its state in an earlier release.
	VerbRestore Verb = "restore"
	// VerbResend is the deployment step that sends an unchanged object to the cluster again. For a secret or
	// config, this switches services of other stacks from older versions to the current version. For a
	// service, this stores the current registry credentials.
	VerbResend Verb = "resend"
	// VerbKeep is the deployment step that leaves an object unchanged and sends no write request. If another
	// client changes such a service while Deploy is running, the service is updated after all, unless
	// Options.IfIndex is set.
	VerbKeep Verb = "keep"
)

// Changes reports whether a step with this verb changes its object.
func (v Verb) Changes() bool { return v != VerbKeep && v != VerbResend }

// Operation is one step of a deployment plan. Each step sends one write request to the cluster, except for
// Steps that keep an object unchanged (VerbKeep).
type Operation struct {
	Verb Verb
	api.StackObject

	// Exactly one of these four fields holds the desired definition of the network, secret, config or
	// service. None is set if the step removes the object, or restores an earlier version of a secret or
	// config.
	Network *compose.Network
	Secret  *swarm.SecretSpec
	Config  *swarm.ConfigSpec
	// The service's image is pinned to a digest, and the service refers to networks, secrets and configs by
	// name instead of by ID.
	Service *compose.Service

	Had      swarm.Service // the state of the service at the time when the deployment plan was made
	Auth     secret.Value  // the X-Registry-Auth header for the service
	Version  uint64        // the version of the secret or config that a rollback restores
	Warnings []string
	// NewImage is set if the step changes only the image of a service, whatever else has changed since the plan was made.
	NewImage string
	// AfterMigrations is set for a removal that waits until the plan's migrations have succeeded.
	AfterMigrations bool
	// Takeover is set for the stop and the removal of a service whose data another service takes over.
	Takeover *Takeover
}

// Refused returns the reasons why the cluster would refuse the plan, or nil.
func (p *Plan) Refused() error { return Refusal(p.Stack, p.Release, &p.DeploymentPlan) }

// Refusal returns the error for a plan that has problems or refusals, or nil. Each reason has the position of its object in
// the files of the stack. release is as in Plan.
func Refusal(stack *compose.Stack, release uint64, plan *api.DeploymentPlan) error {
	var reasons []error
	for _, problem := range slices.Concat(plan.Problems, plan.Refusals) {
		reasons = append(reasons, stack.ErrorAt(string(problem.Kind), problem.Name, "%s", problem.Text))
	}
	err := errors.Join(reasons...)
	if err != nil && release != 0 {
		return cannotRollBack(stack.Name, release, err)
	}
	return err
}

// invalid records that an object of the stack is missing or invalid, so that there can be no plan.
func (p *planner) invalid(kind api.Kind, name, format string, args ...any) {
	p.result.Problems = append(p.result.Problems, api.PlanProblem{Kind: kind, Name: name, Text: fmt.Sprintf(format, args...)})
}

// refuse records why the cluster would refuse a service.
func (p *Plan) refuse(service, reason string) {
	p.Refusals = append(p.Refusals, api.PlanProblem{Kind: api.KindService, Name: service, Text: "service " + service + ": " + reason})
}

// add appends a step to the deployment plan, together with the description of that step that users see.
func (p *Plan) add(op Operation, action string, notes ...string) {
	p.Operations = append(p.Operations, op)
	p.describe(op.StackObject, action, notes...)
}

func (p *Plan) describe(o api.StackObject, action string, notes ...string) {
	p.Changes = append(p.Changes, api.PlannedChange{Kind: string(o.Kind), Name: o.Name, Action: action, Notes: notes})
}

// Steps returns what package decide needs to know about the operations on services.
func Steps(operations []Operation) (all []decide.Step) {
	for _, op := range operations {
		if op.Service != nil {
			all = append(all, decide.Step{Service: op.Service, Exists: op.ID != "", Changes: op.Verb.Changes()})
		}
	}
	return all
}
