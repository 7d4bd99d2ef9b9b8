package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// StackPreview is a preview environment: a copy of a stack that is removed when its TTL expires.
type StackPreview struct {
	Meta
	Stack string // Stack is the preview's own stack name; see PreviewStack.
	Of    string // Of is the name of the original stack.
	// TTL is how long the preview environment is kept after each deployment.
	TTL   time.Duration
	Until time.Time
	// Ending is true once the leader has started to remove the preview environment.
	Ending bool `json:",omitempty"`
	// Limits are the quota limits that the cluster assigned to the preview environment automatically. If the
	// actual quota differs, an administrator has changed it.
	Limits QuotaLimits
	// Volumes lists the names of all volumes that the preview's services have used.
	Volumes []string `json:",omitempty"`
	// HasData is true once a deployment has asked for a copy of the original stack's data. The preview then stays isolated.
	HasData bool `json:",omitempty"`
	// Allowed lists what the owner of the original stack has allowed this preview, in the syntax of a role's allow list. In
	// the API's responses, it includes GitSpec.PreviewAllow of the original stack.
	Allowed []string `json:",omitempty"`
	// Password protects the routes on which the cluster's login is not available. It is empty for a preview environment
	// that was created before previews had a login, and that stays public.
	Password secret.Value `json:",omitzero"`
	// LoginAt is the console's domain, at which the users of a private preview log in. It is set only in the API's responses.
	LoginAt string `json:",omitempty"`
}

// These are the entries of StackPreview.Allowed that give a preview environment access to the outside.
const (
	PreviewPorts    = "ports"
	PreviewPublic   = "public"
	PreviewNetworks = "network" // A value after a colon limits this entry to the networks with that name.
)

// Allow adds what a user has asked for with --allow or "stack allow". The other allowances only matter for a preview
// environment with data, whose isolation also decides about ports and networks.
func (p *StackPreview) Allow(asked []Allowance) {
	entries := slices.Clone(p.Allowed)
	if slices.Contains(asked, AllowPublic) {
		entries = append(entries, PreviewPublic)
	}
	if slices.Contains(asked, AllowPorts) && !p.HasData {
		entries = append(entries, PreviewPorts)
	}
	if slices.Contains(asked, AllowOutbound) && !p.HasData {
		entries = append(entries, PreviewNetworks)
	}
	p.Allowed = slices.Compact(slices.Sorted(slices.Values(entries)))
}

// IsPrivate reports whether the routes of the preview environment need a login or its password.
func (p *StackPreview) IsPrivate() bool {
	return !p.Password.IsZero() && !slices.Contains(p.Allowed, PreviewPublic)
}

// HowToAllowPublic tells a user how the preview environment becomes public.
func (p *StackPreview) HowToAllowPublic() string {
	return p.howToAllow("access without a login", AllowPublic, PreviewPublic)
}

// MayPublish reports whether the preview environment may publish ports.
func (p *StackPreview) MayPublish() bool { return p.permits(PreviewPorts, "") }

// MayJoin reports whether the preview environment may use a network that is not its own.
func (p *StackPreview) MayJoin(network string) bool { return p.permits(PreviewNetworks, network) }

// permits leaves a preview environment with data to its isolation, which withholds more; see StackIsolation.
func (p *StackPreview) permits(name, value string) bool {
	return p.HasData || slices.ContainsFunc(p.Allowed, func(entry string) bool { return Permits(entry, name, value) })
}

// HowToAllowPorts tells a user how the preview environment gets published ports.
func (p *StackPreview) HowToAllowPorts() string {
	return p.howToAllow("published ports", AllowPorts, PreviewPorts)
}

// HowToAllowNetwork tells a user how the preview environment gets an external network.
func (p *StackPreview) HowToAllowNetwork(network string) string {
	return p.howToAllow("external networks", AllowOutbound, PreviewNetworks+":"+network)
}

func (p *StackPreview) howToAllow(what string, forThis Allowance, forBranches string) string {
	return fmt.Sprintf("the owner of stack %s can allow %s with --allow %s, or for branches with --preview-allow %s",
		p.Of, what, forThis, forBranches)
}

// Kind implements Object.
func (*StackPreview) Kind() Kind { return KindStackPreview }

// PreviewSeparator separates the stack name from the preview name. It is not an underscore, because the
// preview's objects could then be mistaken for objects of the original stack; see Ambiguous.
const PreviewSeparator = "--"

// PreviewStack returns the stack name of the named preview environment of a stack.
func PreviewStack(of, name string) string { return of + PreviewSeparator + name }

// PreviewVolumeSuffix is appended to the volume names of preview environments. A removed stack with the same
// name may have left volumes on nodes, including nodes that are unreachable. The distinct names ensure that a
// preview neither mounts nor deletes those volumes.
const PreviewVolumeSuffix = ".shoal-preview"

// IsPreviewVolume reports whether a volume name has the form used for volumes of the given preview stack.
func IsPreviewVolume(stack, name string) bool {
	return strings.HasPrefix(name, stack+"_") && strings.HasSuffix(name, PreviewVolumeSuffix)
}

// StackPreviewRequest is a request to create a preview environment or to extend its lifetime.
type StackPreviewRequest struct {
	Of, Name string
	TTL      time.Duration `json:",omitempty"` // A TTL of 0 keeps the previous TTL.
	Volumes  []string      `json:",omitempty"`
	// WithData announces that the deployment copies the original stack's data.
	WithData bool `json:",omitempty"`
	// Allow makes a preview environment public, or gives one without data published ports or external networks. It needs
	// the right to update the original stack.
	Allow []Allowance `json:",omitempty"`
}

// maxPreviewName is the maximum length of a preview's name. It leaves room for the stack name and service
// names, because the combined name is limited to 63 characters.
const maxPreviewName = 30

// PreviewNameRule says which names ValidPreviewName accepts.
const PreviewNameRule = "must be up to 30 lower-case letters and digits, with single dashes between them, such as pr-42"

// ValidPreviewName reports whether a name is valid for a preview environment. The name becomes part of host names.
func ValidPreviewName(name string) bool {
	for i, r := range name {
		dash := r == '-' && i > 0 && i < len(name)-1 && name[i-1] != '-'
		if !dash && (r < 'a' || r > 'z') && (r < '0' || r > '9') {
			return false
		}
	}
	return name != "" && len(name) <= maxPreviewName
}

// Stack identifies the stack that an object belongs to. Every rule that refers to stacks (tokens, roles,
// policies, quotas and object names) uses this type, so that all rules treat preview environments in the same
// way. store.View.Stack returns a Stack.
type Stack struct {
	Name string // Name is the value of StackLabel. It is empty for an object that belongs to no stack.
	// PreviewOf is the stack that this preview environment is a copy of. It is empty if the stack is not a preview.
	PreviewOf string
}

// IsPreview reports whether the stack is a preview environment of another stack.
func (s Stack) IsPreview() bool { return s.PreviewOf != "" }

// Names returns the stack names whose rules apply to this stack: its own name and, for a preview environment,
// the name of the original stack.
func (s Stack) Names() []string {
	if s.IsPreview() {
		return []string{s.Name, s.PreviewOf}
	}
	return []string{s.Name}
}

// Matches reports whether a stack name pattern matches the stack. A pattern that matches a stack also matches
// its preview environments. A preview's own name is matched only if the pattern contains PreviewSeparator, so
// shop-* matches shop-eu but not shop--pr-42.
func (s Stack) Matches(pattern string) bool {
	if s.Name == "" {
		return false
	}
	if !s.IsPreview() {
		return Matches(pattern, s.Name)
	}
	return Matches(pattern, s.PreviewOf) || strings.Contains(pattern, PreviewSeparator) && Matches(pattern, s.Name)
}

// AsPreview interprets a stack name as the name of a preview environment. It is for code that cannot look up
// the preview, either because it runs on a node or because the preview does not exist yet. If the name is not
// valid for a preview, the result is a regular stack.
func AsPreview(name string) Stack {
	original, preview, ok := strings.CutLast(name, PreviewSeparator)
	if !ok || original == "" || !ValidPreviewName(preview) {
		return Stack{Name: name}
	}
	return Stack{Name: name, PreviewOf: original}
}
