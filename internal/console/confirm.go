package console

import (
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// confirmedField is the form field that the confirmation page adds.
	confirmedField = "confirmed"
	// backField is the form field with the page on which the user started an action.
	backField = "back"
)

// confirmation is the data for the page that says what an action will do, and asks before the action runs.
type confirmation struct {
	Title    string
	Text     string
	Effects  []string            // Effects lists what will change.
	Changes  []api.PlannedChange // Changes is the plan of a change to services.
	Warnings []string
	Inputs   []input
	// Fields is the form that the page submits. A plan can add fields, such as the version that it is based on.
	Fields url.Values
	// Unchanged is true if the action would change nothing. The page then has no button.
	Unchanged bool
	Command   string
	Button    button
	Back      string
}

// planFunc adds the effects of an action to its confirmation page. It reads the form from c.Fields, and must not
// change the cluster.
type planFunc func(v *visit, c *confirmation) error

// confirm responds with the confirmation page of an action.
func (s *console) confirm(w http.ResponseWriter, r *http.Request, b button) {
	load := func(v *visit) (any, error) {
		if err := v.require(b.needs); err != nil {
			return nil, err
		}
		c := &confirmation{
			Title: b.label + "?", Text: b.Ask(), Fields: maps.Clone(r.PostForm), Command: b.Command(), Button: b, Back: backOf(r),
		}
		if b.title != "" {
			c.Title = fill(b.title, b.Values, strings.TrimSpace)
		}
		c.Fields.Set(confirmedField, "true")
		c.Fields.Set(backField, c.Back)
		if b.plan == nil {
			return c, nil
		}
		return c, b.plan(v, c)
	}
	s.page(page{template: "confirm", title: b.label, load: load}).ServeHTTP(w, r)
}

// backOf returns the page on which the user started an action. The result never points to another site.
func backOf(r *http.Request) string {
	from := r.PostForm.Get(backField)
	if from == "" {
		from = r.Referer()
	}
	u, err := url.Parse(from)
	if err != nil || !strings.HasPrefix(u.Path, "/") || strings.HasPrefix(u.Path, "//") {
		return "./"
	}
	return u.RequestURI()
}
