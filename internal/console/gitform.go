package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/git"
)

// gitDraft is the form that deploys a stack from git, together with its plan.
type gitDraft struct {
	api.GitChange
	Current   *api.GitStatus // Current is nil if the stack does not deploy from git yet.
	Variables []gitVariable
	Added     string // Added is the text of the field for other variables.
	Plan      *api.GitPlan
	Warnings  []string
	Failure   error
	// PlainHTTP names the secrets that these settings send unencrypted. AllowsHTTP is set if the user has agreed to that.
	PlainHTTP  string
	AllowsHTTP bool
}

// gitForm starts with the settings of the stack in the URL, or with none.
func gitForm(v *visit) (any, error) { return newGitDraft(v, v.URL.Query().Get("stack")) }

func newGitDraft(v *visit, stack string) (*gitDraft, error) {
	if err := v.require("update service"); err != nil {
		return nil, err
	}
	current, err := v.gitStatus(stack)
	d := &gitDraft{Current: current}
	d.Stack, d.ResolveImage = stack, string(planner.ResolveChanged)
	if current != nil {
		d.GitSpec = current.GitSpec
		// The stack already sends these secrets with every poll, so the form starts with the box checked.
		d.PlainHTTP = git.PlainHTTPWarning(&d.GitSpec)
		d.AllowsHTTP = true
		for _, name := range slices.Concat(current.Env, current.Set) {
			d.variable(name).Stored = true
		}
	}
	return d, err
}

// submitGitForm responds with the plan of the form, or deploys the settings whose plan the user has seen.
func (s *console) submitGitForm(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	v, err := s.visit(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer v.conn.Close()
	d, err := readGitDraft(v)
	wantsDeploy := r.PostForm.Get("do") == "deploy"
	switch {
	case err != nil || d.Failure != nil:
	case wantsDeploy && r.PostForm.Get("planned") == d.Hash():
		if d.Failure = d.deploy(v); d.Failure == nil {
			http.Redirect(w, r, cmp.Or(r.Header.Get(BaseHeader), Prefix)+"stacks/"+url.PathEscape(d.Stack), http.StatusSeeOther)
			return
		}
	case wantsDeploy:
		changed := errdefs.ErrConflict.WithMessage("The settings changed after the plan was made. Review the new plan, then deploy.")
		d.Failure = cmp.Or(d.plan(v), changed)
	default:
		d.Failure = d.plan(v)
	}
	load := func(*visit) (any, error) { return d, err }
	s.page(page{template: "git form", title: "Deploy from git", section: "deploy", load: load}).ServeHTTP(w, r)
}

func readGitDraft(v *visit) (*gitDraft, error) {
	if err := v.ParseForm(); err != nil {
		return nil, errdefs.ErrInvalidArgument.WithMessage(err.Error())
	}
	d, err := newGitDraft(v, v.PostForm.Get("stack"))
	if err != nil {
		return nil, err
	}
	d.GitSpec, err = readGitSpec(v.PostForm, d.Current)
	d.Failure = cmp.Or(d.withholdCredentials(v.PostForm), err, d.readVariables(v.PostForm), d.confirmPlainHTTP(v.PostForm))
	return d, nil
}

// gitServer matches the part of a repository's URL before its path.
var gitServer = lazyregexp.New(`^(\w+://[^/]*|[^:]*)`)

// withholdCredentials removes a secret that the form has filled in for another server. A warning in the plan would be
// too late, because the plan already sends the credentials.
func (d *gitDraft) withholdCredentials(form url.Values) error {
	name, server := d.Credentials, gitServer().FindString(d.URL)
	if name == "" || name != form.Get("shown-credentials") || server == gitServer().FindString(form.Get("shown-url")) {
		return nil
	}
	d.Credentials = ""
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
		"The git server has changed, so the secret %s was removed from the form. To send it to %s, enter its name again.", name, server))
}

// confirmPlainHTTP returns an error until the user has agreed to send secrets unencrypted. The value of the checkbox is
// its text, so the agreement does not apply to another secret or server.
func (d *gitDraft) confirmPlainHTTP(form url.Values) error {
	d.PlainHTTP = git.PlainHTTPWarning(&d.GitSpec)
	d.AllowsHTTP = d.PlainHTTP != "" && form.Get("allow-http") == d.PlainHTTP
	if d.PlainHTTP == "" || d.AllowsHTTP {
		return nil
	}
	return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf(
		"Nothing was sent. With these settings, %s. Use an https:// URL, or check the box that allows this.", d.PlainHTTP))
}

func (d *gitDraft) params() endpoint.GitChangeParams {
	return endpoint.GitChangeParams{AllowHTTP: d.AllowsHTTP}
}

// UpdatesImages is the state of the checkbox for "--resolve-image always".
func (d *gitDraft) UpdatesImages() bool { return updatesImages(d.GitSpec) }

// Hash identifies the settings that a plan was made for.
func (d *gitDraft) Hash() string {
	raw, _ := json.Marshal(d.GitChange)
	return fmt.Sprintf("%x", sha256.Sum256(raw))
}

// Command returns the equivalent command, which needs the values of all variables.
func (d *gitDraft) Command() string {
	spec := d.GitSpec
	spec.Env = slices.Clone(spec.Env)
	for _, v := range d.Variables {
		if slices.Contains(d.Keep, v.Name) || v.Secret && v.Value != "" && !v.Removed {
			spec.Env = setVariable(spec.Env, v.Name+"="+maskedValue)
		}
	}
	return gitCommand(spec)
}

func (d *gitDraft) httpStatus() int { return statusOfAction(d.Failure) }

func (d *gitDraft) plan(v *visit) error {
	plan, err := v.cluster.PlanGitStack(v.Context(), d.Stack, d.params(), d.GitChange)
	if err != nil {
		return err
	}
	d.Plan = &plan
	for _, declared := range plan.Variables {
		d.variable(declared.Name).GitVariable = declared
	}
	d.addWarnings()
	return nil
}

func (d *gitDraft) addWarnings() {
	if d.Plan.Problem != "" {
		d.Warnings = append(d.Warnings, "If the stack already exists, the repository's file replaces the settings of its services.")
	}
	if d.Current == nil {
		return
	}
	if flags := droppedGitFlags(d.Current.GitSpec, d.GitSpec); len(flags) > 0 {
		d.Warnings = append(d.Warnings, "The URL has changed, so these settings are removed: "+strings.Join(flags, ", ")+
			". To keep them, deploy with the command line instead.")
	}
	if lost := d.lostVariables(); len(lost) > 0 {
		d.Warnings = append(d.Warnings, "These variables lose their values: "+strings.Join(lost, ", ")+".")
	}
}

func (d *gitDraft) deploy(v *visit) error {
	_, err := v.cluster.UpdateGitStack(v.Context(), d.Stack, d.params(), d.GitChange)
	return err
}
