package planner

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Spec is a stack as a client sends it in api.DeploymentRequest.
type Spec struct {
	compose.Stack
	Client ClientInput `json:",omitzero"`
}

// ClientInput is what only the client knows: the user's choices, facts from its files, and the answers of registries.
type ClientInput struct {
	// ResolveImage says when the client asks the registry about an image. If it is empty, the client asks no registry.
	ResolveImage ResolveMode `json:",omitempty"`
	// These fields are those of deploy.Options.
	KeepImagesAfterDown   bool     `json:",omitempty"`
	RequireRegistry       bool     `json:",omitempty"`
	RetryImages           bool     `json:",omitempty"`
	RenewAnonymousVolumes []string `json:",omitempty"`
	NoStartWarning        bool     `json:",omitempty"`
	IsPreview             bool     `json:",omitempty"`

	// These fields are those of compose.Stack.
	OverridePorts   []compose.OverridePort `json:",omitempty"`
	SecretVariables map[string]string      `json:",omitempty"`
	EmptiedEnvFiles []string               `json:",omitempty"`
	AddressUsers    map[netip.Addr]string  `json:",omitempty"`
	// EmptyArchives names the secrets of writable project files whose directories are empty on the client.
	EmptyArchives []string `json:",omitempty"`
	// FileChanges says what has changed in project files, such as "owner changed", by the name of the secret.
	FileChanges map[string]string `json:",omitempty"`
	// NewNetworks lists the external networks that the client creates before it submits the deployment.
	NewNetworks []network.CreateRequest `json:",omitempty"`
	// Lookups has the answers to api.DeploymentPlan.Lookups, by image.
	Lookups map[string]Lookup `json:",omitempty"`
	// ImageFacts is from the plan that the client has accepted.
	ImageFacts api.ImageFacts `json:",omitzero"`
}

// Input is a request with its stack decoded.
type Input struct {
	*api.DeploymentRequest
	Stack  *compose.Stack
	Client ClientInput
	// Release is the target of a rollback, or the release in a backup. It takes the place of the stack's services.
	Release *api.Rollback
}

// InputOf decodes the stack of a request. The request comes from a client, so InputOf checks what the planner relies on.
func InputOf(stack string, request *api.DeploymentRequest) (Input, error) {
	var spec Spec
	if len(request.Stack) > 0 && request.Backup == "" { // A restore reads its stack from the backup.
		if err := json.Unmarshal(request.Stack, &spec); err != nil {
			return Input{}, badinput.Errorf("invalid stack in the deployment: %v", err)
		}
	}
	spec.Name, spec.Source = stack, request.Source
	spec.Client.ResolveImage = cmp.Or(spec.Client.ResolveImage, ResolveNever)
	if mode := spec.Client.ResolveImage; !mode.Valid() {
		return Input{}, badinput.Errorf("invalid mode %.50q for resolving images: use always, changed or never", mode)
	}
	if n := len(spec.Services); n > MaxServices {
		return Input{}, badinput.Errorf("stack %s has %d services, but a stack can have at most %d: split it into several stacks", stack, n, MaxServices)
	}
	for _, s := range spec.Services {
		if s.Spec.TaskTemplate.ContainerSpec == nil || s.Spec.Labels[api.StackLabel] != stack {
			const text = "invalid service %q in the deployment: it needs a ContainerSpec and the label %s=%s"
			return Input{}, badinput.Errorf(text, s.Spec.Name, api.StackLabel, stack)
		}
	}
	return Input{DeploymentRequest: request, Stack: &spec.Stack, Client: spec.Client}, nil
}

// MaxServices limits the services of a stack. At most api.MaxPreviews of them can change in one deployment.
const MaxServices = 5 * api.MaxPreviews

// CloneStack copies all parts of a stack that a deployment modifies. The sources stay shared, because the client
// may add warnings to them.
func CloneStack(stack *compose.Stack) (*compose.Stack, error) {
	clone := *stack
	clone.Secrets, clone.Configs = slices.Clone(stack.Secrets), slices.Clone(stack.Configs)
	clone.Networks, clone.Services = slices.Clone(stack.Networks), slices.Clone(stack.Services)
	for i := range clone.Networks {
		options := &clone.Networks[i].Options
		options.Labels = maps.Clone(options.Labels)
	}
	for i := range clone.Services {
		s := &clone.Services[i]
		s.After = slices.Clone(s.After)
		if s.Build != nil {
			s.Build = api.Clone(s.Build)
		}
		var err error
		if s.Spec, err = specs.DeepCopy(s.Spec); err != nil {
			return nil, fmt.Errorf("copy the spec of service %s: %w", stack.Services[i].Spec.Name, err)
		}
	}
	return &clone, nil
}
