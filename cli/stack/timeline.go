package stack

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// timelineTable is the history of a stack for a terminal. It has one row for each command, so a failed deployment shares its
// row with its automatic rollback. history has the newest release first, and is not empty.
func timelineTable(stack string, history []api.Release, points []api.PointStatus) format.Table {
	t := format.Table{
		Headers:  map[string]string{"Release": "RELEASE", "Created": "CREATED", "Who": "WHO", "Data": "DATA", "Story": "WHAT HAPPENED"},
		Default:  "{{.Release}}\t{{.Created}}\t{{.Who}}\t{{.Story}}",
		Optional: []string{"Who"}, Wrapped: "Story",
	}
	if len(points) > 0 {
		t.Default = "{{.Release}}\t{{.Created}}\t{{.Who}}\t{{.Data}}\t{{.Story}}"
	}
	current := history[0].Running()
	for i := 0; i < len(history); i++ {
		last := history[i]
		number := fmt.Sprint(last.Number)
		if i+1 < len(history) && last.Reverts != "" && last.Reverts == history[i+1].ID {
			i++
			number = fmt.Sprintf("%d-%d", history[i].Number, last.Number)
		}
		r := history[i]
		if current == r.Number || current == last.Number {
			number += " (now)"
		}
		t.Rows = append(t.Rows, format.Row{
			"Release": number, "Created": units.HumanDuration(time.Since(r.Time)) + " ago", "Who": r.Who,
			"Data":  briefData(history, points, r.Number, len(t.Rows) == 0),
			"Story": strings.ReplaceAll(tell(history, r, last), " "+stack+"_", " "),
		})
	}
	return t
}

// briefData describes the restore point that precedes a release, with the flag that chooses the point. A point that no release
// has followed yet, such as that of a one-off command, is in the first row.
func briefData(history []api.Release, points []api.PointStatus, number uint64, isFirstRow bool) string {
	var cells []string
	for _, p := range slices.Backward(points) {
		if next, exists := decide.ReleaseAfter(history, p.Release); next.Number == number || !exists && isFirstRow {
			size, _, _ := strings.Cut(describeData(&p, false), ",")
			cells = append(cells, fmt.Sprintf("%s (--to %d)", size, p.Release))
		}
	}
	return strings.Join(slices.Compact(cells), ", ")
}

// maxStory limits the changes or the problem in a row. --no-trunc shows the rest.
const maxStory = 120

// tell says what has happened in release r. last is its automatic rollback, or else r itself.
func tell(history []api.Release, r, last api.Release) string {
	if r.Reverts != "" { // The history does not have the failed deployment itself.
		return "automatic rollback to " + decide.DescribeState(history, r.RollbackTo)
	}
	action := "deployed"
	switch {
	case r.RollbackTo != 0:
		action = "rolled back to " + decide.DescribeState(history, r.RollbackTo)
	case r.Source != "":
		action = "deployed from " + shortDigests(r.Source)
	case r.Outside:
		action = "changed outside a deployment"
	case r.Checkout.State == api.CheckoutClean:
		action = "deployed commit " + describeCheckout(api.Checkout{Commit: r.Checkout.Commit}, false)
	}
	if r.Result == api.ReleaseDeploying || r.Result == api.ReleaseConverging {
		action = "in progress"
	}
	detail := briefChanges(r.Changes)
	if r.HasFailed() {
		action = tellFailure(history, r, last)
		cause, _, _ := strings.Cut(r.Problem, "; ")
		detail = cmp.Or(cause, detail)
	}
	return strings.TrimSuffix(action+": "+format.Shorten(detail, maxStory), ": ")
}

func tellFailure(history []api.Release, r, last api.Release) string {
	text := string(r.Result)
	if r.Result == api.ReleaseRolledBack {
		text = string(api.ReleaseFailed)
	}
	if r.RollbackTo != 0 {
		text = fmt.Sprintf("rollback to release %d %s", r.RollbackTo, text)
	}
	switch {
	case last.SameAs != 0:
		return text + ", back to " + decide.DescribeState(history, last.Number)
	case last.Result == api.ReleaseDeploying:
		return text + ", rolling back"
	case last.Number != r.Number:
		return text + ", and its rollback did not succeed"
	case r.Confirmed:
		return text + ", but worked later"
	}
	return text
}

var newBuild = lazyregexp.New(`image build:\w+ -> build:\w+`)

// briefChanges joins the changes of a release. It names the services with the same change together.
func briefChanges(changes []string) string {
	var order []string
	subjects := map[string][]string{}
	for _, change := range changes {
		subject, what, _ := strings.Cut(newBuild().ReplaceAllString(shortDigests(shortBuilds(change)), "image"), ": ")
		if subjects[what] == nil {
			order = append(order, what)
		}
		subjects[what] = append(subjects[what], subject)
	}
	var parts []string
	for _, what := range order {
		part := strings.Join(subjects[what], ", ")
		if what != "" {
			part += " (" + what + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, "; ")
}
