package gitapi

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// checkWorkflow checks the settings for required checks and for the previews of branches.
func checkWorkflow(c *control.Control, s *api.GitSpec) error {
	switch {
	case s.PreviewOf != "":
		return control.Invalid("PreviewOf %.80q: only the leader sets this field", s.PreviewOf)
	case len(s.PreviewBranches) == 0 && (len(s.PreviewAllow) > 0 || s.PreviewTTL != 0):
		return control.Invalid("with --git, --preview-allow and --ttl need --preview-branches")
	case slices.ContainsFunc(s.WaitForChecks, func(name string) bool { return strings.TrimSpace(name) == "" }):
		return control.Invalid("--wait-for-check: the name is empty")
	case slices.Contains(s.WaitForChecks, statusContext(s.Stack)):
		return control.Invalid("--wait-for-check %s: that is the status of this deployment itself", statusContext(s.Stack))
	case len(s.PreviewBranches) == 0:
		return nil
	}
	for _, pattern := range s.PreviewBranches {
		if !git.IsBranchPattern(pattern) {
			return control.Invalid("--preview-branches %.80q: must be one name of a branch, in which * matches any text, such as feature/*", pattern)
		}
	}
	// Published ports and public routes are no privilege: the owner of a stack can always have them.
	isFree := func(entry string) bool { return entry == api.PreviewPorts || entry == api.PreviewPublic }
	privileges := slices.DeleteFunc(slices.Clone(s.PreviewAllow), isFree)
	if err := access.CheckAllow(privileges); err != nil {
		return control.Invalid("--preview-allow takes %s, %s or a privilege: %v", api.PreviewPublic, api.PreviewPorts, err)
	}
	for _, entry := range privileges {
		if err := c.MayAllowBranches(s.Stack, entry); err != nil {
			return err
		}
	}
	return releaseapi.CheckPreview(c, api.StackPreviewRequest{Of: s.Stack, Name: previewName(s.Stack, "branch"), TTL: s.PreviewTTL})
}

// forgetWorkflow drops what the leader has learned with settings that are being replaced.
func forgetWorkflow(g *api.GitStack, next *api.GitSpec) {
	g.Waiting, g.BranchProblem = nil, ""
	if g.URL != next.URL || g.Ref != next.Ref || !slices.Equal(g.WaitForChecks, next.WaitForChecks) {
		g.Passed = ""
	}
	if g.URL != next.URL || len(next.PreviewBranches) == 0 {
		g.Branches = nil
	}
}
