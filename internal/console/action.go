package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// An action is the change to the cluster that a button in the web console makes. It runs the same code as the
// equivalent CLI command, which users can copy.
type action struct {
	needs string // The permission that the action requires, in the format of rights.May.
	label string
	// command is the equivalent CLI command. Its placeholders, such as {service}, name the fields that the
	// submitted form must have.
	command string
	run     actionFunc
	style   buttonStyle

	// An action with ask or plan runs only after the user has confirmed it. The title and ask are the heading and
	// the text of the confirmation page, and can have placeholders.
	title, ask string
	plan       planFunc

	// next is the page to open after the action has succeeded, such as "stacks/{stack}". By default, the user stays
	// on the page with the button.
	next string
	// showsResult puts the result on a page instead of in a message that disappears. It is required for
	// operation.secret.
	showsResult bool
}

// buttonStyle is the CSS class of a button.
type buttonStyle string

const (
	primary buttonStyle = "primary" // The main action of a page or form.
	danger  buttonStyle = "danger"  // An action that interrupts service or discards data.
)

func (a action) needsConfirmation() bool { return a.ask != "" || a.plan != nil }

// button is an action together with the values for its placeholders. HTML templates render it as a button.
type button struct {
	action
	Name   string
	Values map[string]string
}

// Label returns the text of the button.
func (b button) Label() string { return b.label }

// Ask returns the warning that the user must confirm before the action runs, or "" if there is no warning.
func (b button) Ask() string { return fill(b.ask, b.Values, strings.TrimSpace) }

// Style returns the CSS class of the button.
func (b button) Style() buttonStyle { return b.style }

// ShowsResult reports whether the action's result has a page of its own.
func (b button) ShowsResult() bool { return b.showsResult }

// OpensPage reports whether the response to the button is a page.
func (b button) OpensPage() bool { return b.needsConfirmation() || b.showsResult }

// Allowed reports whether the user has the permission that the button's action requires.
func (b button) Allowed(r rights) bool { return r.May(b.needs) }

// Command returns the button's command line with the known values filled in. The remaining placeholders are
// left for the browser to fill in.
func (b button) Command() string { return "shoal " + fill(b.command, b.Values, shellWord) }

var placeholder = lazyregexp.New(`\{[a-z]+\}`)

func fill(command string, values map[string]string, quote func(string) string) string {
	return placeholder().ReplaceAllStringFunc(command, func(p string) string {
		if v, ok := values[p[1:len(p)-1]]; ok {
			return quote(v)
		}
		return p
	})
}

var plainWord = lazyregexp.New(`^[A-Za-z0-9_./:@%+=-]+$`)

// shellWord quotes a value for a shell.
func shellWord(s string) string {
	if plainWord().MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// check returns an error if the form does not have a value for each placeholder of the command.
func (a action) check(form url.Values) error {
	for _, p := range placeholder().FindAllString(a.command, -1) {
		if field := p[1 : len(p)-1]; form.Get(field) == "" {
			return errdefs.ErrInvalidArgument.WithMessage(field + " is missing")
		}
	}
	return nil
}

// maxForm limits the size of a form that a browser submits. It allows for a stack file with its configs.
const maxForm = 4 << 20

// result is the outcome of an action, with the text that its command would print.
type result struct {
	OK     bool   `json:"ok"`
	Text   string `json:"text"`
	Back   string `json:"-"`
	Next   string `json:"next,omitempty"` // Next is the page that the browser opens.
	Secret string `json:"-"`
	err    error
}

func failure(err error) result { return result{Text: err.Error(), err: err} }

func (r result) httpStatus() int { return statusOfAction(r.err) }

// statusOfAction avoids the status 502, because some proxies replace the text of such a response.
func statusOfAction(err error) int {
	if err == nil {
		return http.StatusOK
	}
	if status := statusOf(err); status != http.StatusBadGateway {
		return status
	}
	return http.StatusUnprocessableEntity
}

// act handles a form submitted by a button in the web console, and runs the button's action.
func (s *console) act(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	a, ok := s.actions[r.PathValue("action")]
	err := r.ParseForm()
	switch {
	case !ok:
		err = errNoPage
	case err == nil:
		err = a.check(r.PostForm)
	}
	b := button{action: a, Name: r.PathValue("action"), Values: map[string]string{}}
	for field := range r.PostForm {
		b.Values[field] = r.PostForm.Get(field)
	}
	wantsJSON := strings.Contains(r.Header.Get("Accept"), "application/json")
	confirmed := r.PostForm.Has(confirmedField)
	var done result
	switch {
	case err != nil:
		done = failure(err)
	case confirmed || !a.needsConfirmation():
		done = s.perform(r, b)
	case wantsJSON:
		done = failure(errors.New("this action must be confirmed: reload the page and try again"))
	default:
		s.confirm(w, r, b)
		return
	}
	done.Back = backOf(r)
	if done.OK {
		done.Next = cmp.Or(done.Next, fill(a.next, b.Values, url.PathEscape))
	}
	if done.OK && confirmed {
		done.Next = cmp.Or(done.Next, done.Back)
	}
	if wantsJSON {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(done.httpStatus())
		_ = json.NewEncoder(w).Encode(done) // The error is ignored because the browser may have disconnected.
		return
	}
	s.page(page{template: "done", title: "Result", load: func(*visit) (any, error) { return done, nil }}).ServeHTTP(w, r)
}

// commandTimeout is the timeout for a command. It is long because promoting a canary replaces the tasks one at a time.
const commandTimeout = time.Hour

// perform runs an action to its end, even if the browser disconnects, so that its work is not left half done. Each API
// request of the action is checked against the permissions that the user has at that moment.
func (s *console) perform(r *http.Request, b button) result {
	v, err := s.visit(r)
	if err != nil {
		return failure(err)
	}
	defer v.conn.Close()
	o := &operation{form: r.PostForm}
	o.Client = manage.Client{Docker: v.conn, Cluster: v.cluster, OnWarning: o.print}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), commandTimeout)
	defer cancel()
	// The user is looked up first, because the cause of a failure may prevent that later.
	who, whoErr := v.cluster.CallerRights(ctx)
	err = s.recovering(b.command, func() error { return b.run(ctx, o) })
	if err != nil {
		o.print(plain(err))
	}
	if err != nil && whoErr == nil && r.Context().Err() != nil {
		s.missed.add(missedFailure{user: who.ID, At: time.Now(), Command: b.Command(), Text: o.output.String()})
	}
	return result{OK: err == nil, Text: o.output.String(), Next: o.next, Secret: o.secret, err: err}
}

// recovering calls f and converts a panic into an error, which the page can show.
func (s *console) recovering(command string, f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("console command panicked", zap.String("command", command), zap.Any("panic", p), zap.ByteString("stack", debug.Stack()))
			err = errors.New("the command failed: see the daemon's log")
		}
	}()
	return f()
}
