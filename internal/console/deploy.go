package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// draft is a stack file that a user is editing in the web console, together with its plan and problems.
type draft struct {
	Stack, Text string
	Prune       bool
	Compose     bool // Compose selects the semantics of Docker Compose instead of those of Swarm.
	Variables   []draftVariable
	// Service is set if the stack file describes a single service. Running is true if the file was generated
	// from running services.
	Service string
	Running bool
	// Plan describes what deploying the draft would do. Planned is a hash of the file and variables that the
	// plan was made for. Only a draft with this hash may be deployed.
	Plan     *deploy.Plan
	Planned  string
	Problems []problem
	Warnings []problem
	// Failed is the reason why a deployment did not start.
	Failed string
	// Masks is true if credentials were masked in a generated file. unmasked has their values in a submitted file.
	Masks    bool
	unmasked map[string]string
	// confirmed holds the IDs of the plan's questions that the user has confirmed.
	confirmed []string
	// inputQuestions are those about the values that load has got from the cluster.
	inputQuestions []api.Question
	// masked holds the values of the stack's variables, which the page does not show.
	masked redact.Redactor
}

func (d *draft) httpStatus() int {
	switch {
	case d.Failed != "":
		return http.StatusConflict
	case len(d.Problems) > 0:
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

// draftVariable is a variable of the stack file, with the value that the user entered.
type draftVariable struct {
	compose.Variable
	Value string
}

// Masked reports whether the page hides the value.
func (v draftVariable) Masked() bool {
	return v.Secret || credentialName().MatchString(v.Name) || maskedName().MatchString(v.Name)
}

// problem is an error or warning about a stack file. Line is 0 if the problem does not refer to a specific line.
type problem struct {
	Line         int
	Text, Source string
}

// draftOf returns an empty draft, or a draft generated from a running stack or from a single running service.
func draftOf(v *visit) (any, error) {
	d := &draft{Stack: v.URL.Query().Get("stack"), Service: v.PathValue("name")}
	if d.Stack == "" && d.Service == "" {
		return d, nil
	}
	var services []swarm.Service
	var err error
	if d.Service != "" {
		services = make([]swarm.Service, 1)
		services[0], _, err = v.conn.ServiceInspectWithRaw(v.Context(), d.Service, swarm.ServiceInspectOptions{})
		d.Stack = services[0].Spec.Labels[api.StackLabel]
	} else {
		services, err = v.conn.ServiceList(v.Context(), swarm.ServiceListOptions{Filters: filters.NewArgs(filters.Arg("label", api.StackLabel+"="+d.Stack))})
	}
	if err != nil {
		return nil, err
	}
	if len(services) == 0 {
		return nil, errdefs.ErrNotFound.WithMessage("stack " + d.Stack + " not found")
	}
	r, err := v.rights()
	if err != nil {
		return nil, err
	}
	var networks []network.Summary
	if r.May("read network") {
		if networks, err = v.conn.NetworkList(v.Context(), network.ListOptions{}); err != nil {
			return nil, err
		}
	}
	var masked map[string]string
	if !v.URL.Query().Has("reveal") {
		masked = maskCredentials(services)
	}
	var specs []swarm.ServiceSpec
	for _, s := range services {
		specs = append(specs, s.Spec)
	}
	text, err := compose.Write(cmp.Or(d.Stack, d.Service), specs, networks)
	if err != nil {
		return nil, err
	}
	d.Text = withMaskedVariables(string(text), masked)
	d.Running, d.Masks = true, len(masked) > 0
	return d, nil
}

// deploy handles a submitted stack file. It either responds with the deployment plan, or starts the
// deployment that was planned earlier.
func (s *console) deploy(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	var d *draft
	err := s.mayDeploy(r)
	if err == nil {
		d, err = readDraft(r)
	}
	if err == nil {
		err = s.unmask(d, r)
	}
	if err == nil && r.PostFormValue("do") == "deploy" {
		if d.mayBegin(r) && s.begin(d, r) {
			http.Redirect(w, r, cmp.Or(r.Header.Get(BaseHeader), Prefix)+"deploy/"+url.PathEscape(d.Stack), http.StatusSeeOther)
			return
		}
	}
	s.page(page{template: "deploy", title: "Deploy", load: func(v *visit) (any, error) {
		if err != nil {
			return nil, err
		}
		d.plan(v)
		return d, nil
	}}).ServeHTTP(w, r)
}

// mayDeploy returns an error if the user is not allowed to deploy any stack file. This is checked first
// because parsing a stack file takes time.
func (s *console) mayDeploy(r *http.Request) error {
	v, err := s.visit(r)
	if err != nil {
		return err
	}
	defer v.conn.Close()
	who, err := v.rights()
	if err == nil && !who.May("create service") && !who.May("update service") {
		err = errdefs.ErrPermissionDenied.WithMessage("You do not have permission to deploy services.")
	}
	return err
}

// mayBegin reports whether the draft can be deployed. The draft must be unchanged since the user saw its plan.
func (d *draft) mayBegin(r *http.Request) bool {
	switch {
	case d.Stack == "":
		d.Failed = "The stack has no name yet."
	case r.PostFormValue("planned") != d.hash():
		d.Failed = "The stack file or its settings changed after the plan was made. Review the new plan, then deploy."
	}
	return d.Failed == "" && len(d.Problems) == 0
}

// readDraft reads a draft stack file from the submitted form.
func readDraft(r *http.Request) (*draft, error) {
	if err := r.ParseMultipartForm(maxForm); err != nil && !errors.Is(err, http.ErrNotMultipart) {
		if tooLarge := (*http.MaxBytesError)(nil); errors.As(err, &tooLarge) {
			return nil, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("the file is larger than %d MiB", maxForm>>20))
		}
		return nil, err
	}
	d := &draft{
		Stack: strings.TrimSpace(r.PostFormValue("stack")), Prune: r.PostFormValue("prune") != "",
		Text: strings.ReplaceAll(r.PostFormValue("text"), "\r\n", "\n"), Compose: r.PostFormValue("compose") != "",
	}
	d.confirmed = r.PostForm["confirmed"]
	if err := d.upload(r); err != nil {
		d.Problems = []problem{{Text: err.Error()}}
		return d, nil
	}
	name, variables, err := compose.Blanks([]byte(d.Text))
	if err == nil {
		d.Stack = cmp.Or(d.Stack, name)
	}
	for _, variable := range variables {
		d.Variables = append(d.Variables, draftVariable{variable, r.PostFormValue("env." + variable.Name)})
	}
	return d, nil
}

// usualNames are generic file names that should not be used as the name of the stack.
var usualNames = []string{"compose", "docker-compose", "stack", "docker-stack", "docker-swarm", "swarm"}

// upload takes the text of the draft from an uploaded file, if the form has one. It converts the text to
// UTF-8, because users save files in several encodings.
func (d *draft) upload(r *http.Request) error {
	file, header, err := r.FormFile("upload")
	if err != nil || header.Size == 0 {
		return nil //nolint:nilerr // there is none
	}
	defer file.Close()
	data, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	text, err := userfile.Text(path.Base(header.Filename), data)
	if err != nil {
		return err
	}
	d.Text = strings.ReplaceAll(string(text), "\r\n", "\n")
	name := strings.TrimSuffix(path.Base(header.Filename), path.Ext(header.Filename))
	if named, _, err := compose.Blanks(text); err == nil && named != "" {
		name = named
	}
	if !slices.Contains(usualNames, name) && d.Stack == "" && compose.ValidName(name) {
		d.Stack = name
	}
	return nil
}

// hash returns a hash of all inputs that a deployment plan depends on, except for the state of the cluster.
func (d *draft) hash() string {
	raw, _ := json.Marshal([]any{d.Stack, d.Text, d.Prune, d.Compose, d.Variables})
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:16])
}

// Command returns the equivalent deploy command that a user would type in the directory of the stack file.
func (d *draft) Command() string {
	words := []string{"shoal stack deploy -c", shellWord(cmp.Or(d.Stack, "stack") + ".yml")}
	if d.Compose {
		words = append(words, "--compose")
	}
	if d.Prune {
		words = append(words, "--prune")
	}
	for _, v := range d.Variables {
		switch {
		case v.Value != "" && v.Masked():
			words = append(words, "--env "+commandWord(v.Name+"="+maskedValue))
		case v.Value != "":
			words = append(words, "--env "+shellWord(v.Name+"="+v.Value))
		}
	}
	if d.Plan != nil {
		words = append(words, "--if-index "+strconv.FormatUint(d.Plan.Index, 10))
	}
	return strings.Join(append(words, shellWord(cmp.Or(d.Stack, "STACK"))), " ")
}

// load parses the stack file that the user is editing in the web console. The user is remote, so the only
// inputs are the text and the variables from the form. The Alone option rejects every field that refers to a
// file, and the daemon's environment variables are not passed.
func (d *draft) load(ctx context.Context, cluster *client.Client, name string, warn func(text string)) (*compose.Stack, error) {
	if !compose.ValidName(name) {
		return nil, fmt.Errorf("invalid stack name: %q", name)
	}
	env := map[string]string{}
	maps.Copy(env, d.unmasked)
	for _, v := range d.Variables {
		if v.Value != "" {
			env[v.Name] = v.Value
		}
	}
	in := compose.Input{Name: name, Files: []string{"-"}, Stdin: strings.NewReader(d.Text), Env: env, Alone: true}
	if d.Compose {
		in.Semantics = compose.ComposeSemantics
	}
	if d.usesVariables() {
		inputs, err := deploy.Deployer{Cluster: cluster}.Inputs(ctx, name)
		if err != nil {
			return nil, err
		}
		in.Cluster = func(string) *compose.ClusterInputs { return inputs }
		in.Decrypted = &d.masked
	}
	project, err := compose.Load(ctx, in)
	if err != nil {
		return nil, d.masked.Error(err)
	}
	stack, err := project.Stack(name)
	for _, text := range project.Warnings {
		warn(d.masked.Text(text))
	}
	if err != nil {
		return nil, d.masked.Error(err)
	}
	d.inputQuestions = project.Questions()
	for _, note := range stack.Notes {
		warn(note)
	}
	return stack, d.masked.Error(stack.Refused())
}

// options returns the options for planning and deploying the stack file that the user is editing.
// Build.ReadFiles and RegistryAuth must stay unset, because they would give the web console's user access to
// this machine's files and registry credentials.
func (d *draft) options() deploy.Options {
	return deploy.Options{NamesStack: true, Prune: d.Prune, Decrypted: &d.masked}
}

// plan finds out what deploying the draft would do.
func (d *draft) plan(v *visit) {
	if strings.TrimSpace(d.Text) == "" || len(d.Problems) > 0 {
		return
	}
	var warnings []string
	warn := func(text string) { warnings = append(warnings, text) }
	deployer := deploy.Deployer{Cluster: v.cluster, OnEvent: func(event events.Event) {
		if warning := events.EntryOf(event); warning.Type == api.EventWarning {
			warn(warning.Text)
		}
	}}
	var plan *deploy.Plan
	err := v.console.recovering("stack plan", func() error {
		// Use a placeholder name if the stack has no name yet, so that the user can already check the file.
		stack, err := d.load(v.Context(), v.cluster, cmp.Or(d.Stack, "stack"), warn)
		if err != nil {
			return err
		}
		plan, err = deployer.Plan(v.Context(), stack, d.options())
		return err
	})
	if err != nil {
		d.Problems = d.locate(append(compose.ProblemsIn(warnings...), compose.Problems(err)...))
		return
	}
	plan.Questions = slices.Concat(d.inputQuestions, plan.Questions)
	plan.Redact(&d.masked)
	d.Plan = plan
	d.Planned = d.hash()
	d.Warnings = d.locate(compose.ProblemsIn(warnings...))
}

// locate converts the errors and warnings about a stack file for display. Each problem that has a line number
// gets the text of that line.
func (d *draft) locate(found []compose.Problem) (list []problem) {
	lines := strings.Split(d.Text, "\n")
	for _, f := range found {
		p := problem{Line: f.Pos.Line, Text: visible.Text(f.Text)}
		if p.Line >= 1 && p.Line <= len(lines) {
			p.Source = strings.TrimSpace(lines[p.Line-1])
		}
		list = append(list, p)
	}
	return list
}

// draftLine is one line of the stack file, with the error or warning marker to show beside the line.
type draftLine struct {
	Text string
	Mark string // "bad" for an error on this line, or "odd" for a warning.
}

// Lines returns the lines of the stack file with their error and warning markers.
func (d *draft) Lines() (lines []draftLine) {
	for text := range strings.SplitSeq(d.Text, "\n") {
		lines = append(lines, draftLine{Text: text})
	}
	for _, of := range []struct {
		list []problem
		mark string
	}{{d.Warnings, "odd"}, {d.Problems, "bad"}} {
		for _, p := range of.list {
			if p.Line >= 1 && p.Line <= len(lines) {
				lines[p.Line-1].Mark = of.mark
			}
		}
	}
	return lines
}

// Changes returns the objects that the plan would change or, if unchanged is true, the objects that would
// stay the same.
func (d *draft) Changes(unchanged bool) (list []api.PlannedChange) {
	for _, c := range d.Plan.Changes {
		if (c.Action == planner.Unchanged) == unchanged {
			list = append(list, c)
		}
	}
	return list
}

// Refused reports whether the cluster would reject any change in the plan.
func (d *draft) Refused() bool {
	return slices.ContainsFunc(d.Plan.Changes, func(c api.PlannedChange) bool { return c.Preview != nil && c.Preview.Refused != "" })
}

// actionWords describes in words what a planned action does to an object.
func actionWords(action string) string {
	switch action {
	case planner.Create:
		return "new"
	case planner.InPlace:
		return "changes in place"
	case planner.Replace:
		return "tasks are replaced"
	case planner.Remove:
		return "is removed"
	}
	return ""
}
