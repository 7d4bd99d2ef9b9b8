package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// kindDeployed selects successful deployments. They are no problems, so they are neither firing nor resolved.
const kindDeployed = "deployed"

const (
	// announceWithin is how long after its end a deployment can be reported, and how long a receiver remembers the report.
	announceWithin = time.Hour
	maxURLs        = 3
)

// recentlyDeployed returns the recent successful deployments that have changed their stacks, the oldest first.
func (f facts) recentlyDeployed() (all []api.Deployed) {
	for d := range f.view.Deployments.All() {
		s := d.Status
		isRecent := s.HasEnded() && f.now.Sub(s.EndedAt) < announceWithin
		if !isRecent || s.Release == 0 || s.Source == api.SourceOneOff || isVerificationCopy(f.view, s.Stack) || !f.hasSucceeded(s) {
			continue
		}
		deployed := api.Deployed{
			ID: s.ID, Stack: s.Stack, Release: s.Release, At: s.EndedAt.UTC(), Who: shorten(s.Who, maxReason), RollbackTo: s.RollbackTo,
			Commit: shorten(s.Checkout.Commit, maxReason), IsModified: s.Checkout.State == api.CheckoutModified, URLs: f.urlsOf(s.Stack),
		}
		f.describeCommit(&deployed, s.Source)
		all = append(all, deployed)
	}
	slices.SortFunc(all, func(a, b api.Deployed) int { return cmp.Or(a.At.Compare(b.At), strings.Compare(a.ID, b.ID)) })
	return all
}

func (f facts) hasSucceeded(s api.DeploymentStatus) bool {
	if s.Result != api.ReleaseConverging {
		return s.Result == api.ReleaseSucceeded
	}
	// No client has waited for the deployment, so only its release gets the result.
	r := releases.Find(releases.Of(f.view, s.Stack), s.Release)
	return r != nil && r.Result == api.ReleaseSucceeded
}

// describeCommit adds the commit of a deployment from git. Its author is known only for the stack's latest commits.
func (f facts) describeCommit(d *api.Deployed, source string) {
	g, ok := f.view.GitStacks.One(store.ByName, d.Stack)
	if !ok {
		return
	}
	commit, isFromGit := strings.CutPrefix(source, g.Source(""))
	if !isFromGit {
		return
	}
	d.Commit = shorten(commit, maxReason)
	for _, known := range []*api.GitDeployment{g.Live, g.Last} {
		if known != nil && g.Source(known.Commit) == source {
			d.Commit, d.Author, d.Subject = known.Commit, known.Author, known.Subject
		}
	}
}

func (f facts) urlsOf(stack string) (urls []string) {
	for _, r := range f.routesByStack()[stack] {
		if !r.OnlyRedirects() {
			urls = append(urls, r.Addresses()...)
		}
	}
	slices.Sort(urls)
	urls = slices.Compact(urls)
	return urls[:min(len(urls), maxURLs)]
}

// unannounced returns the deployments that a receiver has yet to get, and the IDs of all that it has got afterwards.
func unannounced(r *api.Receiver, recent []api.Deployed) (news []api.Deployed, announced []string) {
	for _, d := range recent {
		if !selects(r.ReceiverLimits, kindDeployed, d.Stack) || d.At.Before(r.CreatedAt) {
			continue
		}
		if !slices.Contains(r.Announced, d.ID) {
			news = append(news, d)
		}
		announced = append(announced, d.ID)
	}
	return news, announced
}

func summarizeDeployed(d api.Deployed) string {
	if d.RollbackTo != 0 {
		return fmt.Sprintf("stack %s was rolled back to release %d", d.Stack, d.RollbackTo)
	}
	return fmt.Sprintf("release %d of stack %s was deployed", d.Release, d.Stack)
}

// deployedLines describes a successful deployment in a message.
func deployedLines(d api.Deployed) []string {
	lines := []string{"SUCCESS: " + summarizeDeployed(d)}
	if d.Who != "" {
		lines[0] += " by " + d.Who
	}
	if d.Commit != "" {
		commit := "  commit " + api.ShortCommit(d.Commit)
		if d.IsModified {
			commit += " with uncommitted changes"
		}
		if d.Author != "" {
			commit += " by " + d.Author
		}
		if d.Subject != "" {
			commit += ": " + d.Subject
		}
		lines = append(lines, commit)
	}
	for _, url := range d.URLs {
		lines = append(lines, "  "+url)
	}
	return lines
}
