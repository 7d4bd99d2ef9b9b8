package deploy

import (
	"errors"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// Plan is what deploying a stack would do. Index identifies the cluster's state that it is based on.
//
// Changes describes the plan for people, and Operations lists the steps that the leader takes. Only the exported fields
// are part of the plan's JSON. To apply exactly this plan, call Deploy with Options.IfIndex.
type Plan struct {
	Stack   string
	Index   uint64
	Changes []Change
	// Questions are asked before the first operation; see Deployer.Ask.
	Questions []api.Question `json:",omitempty"`
	// Notes say which values of the stack come from the cluster, and which variables its env files change.
	Notes []string `json:",omitempty"`

	stack      *compose.Stack
	operations []Operation
	// existing names the services that the stack had when the plan was made, and present has their specs.
	existing []string
	present  []swarm.ServiceSpec
	// returning has the last specs of the services that the plan creates again after "down", by name.
	returning map[string]swarm.ServiceSpec
	// ids maps the names of the existing networks, secrets and configs that services can refer to, to their IDs.
	ids objectIDs
	// refusals are the errors of the cluster's dry run, and the planner's own.
	refusals []error
	// removedFirst holds the takeovers whose old service is removed at the start.
	removedFirst []*takeover
	// orphans names the services that the files do not define, and that the plan leaves running.
	orphans []string
	// bridges lists the external networks that the deployment replaces by overlay networks before it plans again.
	bridges []network.Summary
	// warnings are shown before the first operation.
	warnings []string
	// release is the number of the stack release that a rollback restores. It is 0 for an ordinary deployment.
	release uint64
	// point is the ID of the restore point whose data a rollback restores, if any.
	point string
}

// Change describes what a deployment would do to one service, network, secret or config.
type Change struct {
	Kind, Name, Action string
	Differences        []string     `json:",omitempty"`
	Notes              []string     `json:",omitempty"`
	Preview            *api.Preview `json:",omitempty"`

	fileDifferences []string
	leftover        bool
}

// FileDifferences returns the differences with the field names of a stack file. Differences has the names of the API.
func (c Change) FileDifferences() []string { return c.fileDifferences }

// These are the actions that a deployment can take on an object of the stack.
const (
	Unchanged = "unchanged"
	Create    = "create"
	InPlace   = "change"  // tasks keep running
	Replace   = "replace" // tasks are replaced
	Remove    = "remove"
)

// Object identifies a network, secret, config or service. ID is empty if the object does not exist yet.
type Object struct {
	Kind     api.Kind
	Name, ID string
}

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

// Operation is one step of a deployment plan. Each step sends one write request to the cluster, except for
// steps that keep an object unchanged (VerbKeep).
type Operation struct {
	Verb Verb
	Object

	// Exactly one of these four fields holds the desired definition of the network, secret, config or
	// service. None is set if the step removes the object, or restores an earlier version of a secret or
	// config.
	network *compose.Network
	secret  *swarm.SecretSpec
	config  *swarm.ConfigSpec
	// The service's image is pinned to a digest, and the service refers to networks, secrets and configs by
	// name instead of by ID.
	service *compose.Service

	had      swarm.Service // the state of the service at the time when the deployment plan was made
	auth     secret.Value  // the X-Registry-Auth header for the service
	version  uint64        // the version of the secret or config that a rollback restores
	warnings []string
	// newImage is set if the step changes only the image of a service, whatever else has changed since the plan was made.
	newImage string
	// text describes a step that the leader has reported, and whose other unexported fields are therefore not set.
	text string
	// afterMigrations is set for a removal that waits until the plan's migrations have succeeded.
	afterMigrations bool
	// takeover is set for the stop and the removal of a service whose data another service takes over.
	takeover *takeover
}

// Operations returns the steps of the deployment plan, in order. When the plan is applied, later services may
// be deployed before a service that is waiting for a dependency.
func (p *Plan) Operations() []Operation { return slices.Clone(p.operations) }

// Release returns the number of the release that a rollback restores, or 0 for a deployment.
func (p *Plan) Release() uint64 { return p.release }

// Empty reports whether the cluster already matches the stack.
func (p *Plan) Empty() bool {
	return !slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Action != Unchanged })
}

// Refused returns the reasons why the cluster would refuse services of the plan, or nil. Deploy rejects such a plan.
func (p *Plan) Refused() error {
	err := errors.Join(p.refusals...)
	if err != nil && p.release != 0 {
		return cannotRollBack(p.Stack, p.release, err)
	}
	return err
}

// Unplaceable reports whether the deployment plan would create tasks that cannot be scheduled on any node.
func (p *Plan) Unplaceable() bool {
	return slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Preview != nil && c.Preview.Waiting > 0 })
}

// Redact hides decrypted secret values in the differences and notes that a deployment plan shows.
func (p *Plan) Redact(secrets *redact.Redactor) {
	redactQuestions(p.Questions, secrets)
	for _, c := range p.Changes {
		lists := [][]string{c.Differences, c.fileDifferences, c.Notes}
		if v := c.Preview; v != nil {
			redactQuestions(v.Questions, secrets)
			redactNotes(v.CodedWarnings, secrets)
			lists = append(lists, v.Volumes, v.Warnings)
			for _, text := range []*string{&v.Refused, &v.Why, &v.StopsFirst, &v.Starts} {
				*text = secrets.Text(*text)
			}
		}
		for _, list := range lists {
			for i, text := range list {
				list[i] = secrets.Text(text)
			}
		}
	}
}

func redactQuestions(questions []api.Question, secrets *redact.Redactor) {
	for i, q := range questions {
		questions[i].Subject = secrets.Text(q.Subject)
		questions[i].Text = secrets.Text(q.Text)
	}
}

// add appends a step to the deployment plan, together with the description of that step that users see.
func (p *Plan) add(op Operation, action string, notes ...string) {
	p.operations = append(p.operations, op)
	p.describe(op.Object, action, notes...)
}

func (p *Plan) describe(o Object, action string, notes ...string) {
	p.Changes = append(p.Changes, Change{Kind: string(o.Kind), Name: o.Name, Action: action, Notes: notes})
}

func redactNotes(notes []api.Note, secrets *redact.Redactor) {
	for i := range notes {
		for _, text := range []*string{&notes[i].Text, &notes[i].Name, &notes[i].Label, &notes[i].Path} {
			*text = secrets.Text(*text)
		}
	}
}

// steps returns what package decide needs to know about the operations on services.
func steps(operations []Operation) (all []decide.Step) {
	for _, op := range operations {
		if op.service != nil {
			all = append(all, decide.Step{Service: op.service, Exists: op.ID != "", Changes: op.Verb != VerbKeep && op.Verb != VerbResend})
		}
	}
	return all
}
