package git

import (
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
)

// BranchPrefix begins the full name of a branch. The refs of pull requests from forks never have it.
const BranchPrefix = "refs/heads/"

// IsBranchPattern reports whether a text is valid for MatchesBranch.
func IsBranchPattern(pattern string) bool {
	_, err := path.Match(pattern, "")
	return err == nil && pattern != "" && !strings.ContainsAny(pattern, " ,") && !strings.HasPrefix(pattern, "refs/")
}

// MatchesBranch reports whether a branch matches one of the patterns. As in "git branch --list", * also matches slashes.
func MatchesBranch(patterns []string, branch string) bool {
	flat := strings.NewReplacer("/", " ") // No branch has a space in its name.
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(flat.Replace(pattern), flat.Replace(branch))
		return matches
	})
}

// matchingBranches returns the commits of the branches that match a pattern, apart from the branch that ref stands for.
func matchingBranches(refs *packp.AdvRefs, patterns []string, ref string) map[string]string {
	if len(patterns) == 0 {
		return nil
	}
	for _, link := range refs.Capabilities.Get(capability.SymRef) {
		if target, isHead := strings.CutPrefix(link, "HEAD:"); isHead && (ref == "" || ref == "HEAD") {
			ref = target
		}
	}
	branches := map[string]string{}
	for name, hash := range refs.References {
		branch, isBranch := strings.CutPrefix(name, BranchPrefix)
		if isBranch && name != ref && branch != ref && MatchesBranch(patterns, branch) {
			branches[branch] = hash.String()
		}
	}
	return branches
}
