package console

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// needsAdmin is the permission of actions that only the admin role may use. No other role's rules can contain it.
const needsAdmin = "administer the cluster"

// needsAllStacks is a permission that users do not have if they are limited to some stacks.
const needsAllStacks = "read audit"

// input is a field that the user fills in on a confirmation page. A credential that is entered there is sent once,
// and never appears in a page.
type input struct {
	Name, Label, Hint, Value string
	Type                     string // Type is the type of an HTML input element, or "textarea".
	Required                 bool
}

// asksFor returns a plan that only adds fields to the confirmation page.
func asksFor(inputs ...input) planFunc {
	return func(_ *visit, c *confirmation) error {
		c.Inputs = inputs
		return nil
	}
}

// field returns the value of a form field without surrounding white space.
func (o *operation) field(name string) string { return strings.TrimSpace(o.form.Get(name)) }

// multilineField returns the text of a text area. Browsers send each line break as CR LF.
func (o *operation) multilineField(name string) string {
	return strings.ReplaceAll(o.form.Get(name), "\r\n", "\n")
}

// listField returns the comma-separated values of a form field.
func (o *operation) listField(name string) (values []string) {
	for value := range strings.SplitSeq(o.form.Get(name), ",") {
		if value = strings.TrimSpace(value); value != "" {
			values = append(values, value)
		}
	}
	return values
}

// durationField returns 0 for an empty field.
func (o *operation) durationField(name string) (time.Duration, error) {
	if o.field(name) == "" {
		return 0, nil
	}
	d, err := parse.Duration(o.field(name))
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%s %q: must be a duration such as 12h or 90d", name, o.field(name))
	}
	return d, nil
}

// flagsOf returns the named fields as the flags of a command line, each with a leading space. It omits empty fields.
func flagsOf(form url.Values, names ...string) (flags string) {
	for _, name := range names {
		if value := strings.TrimSpace(form.Get(name)); value != "" {
			flags += " --" + name + " " + shellWord(value)
		}
	}
	return flags
}
