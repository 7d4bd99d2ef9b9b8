package stack

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/cli/service"
	"shoal/internal/api"
)

func planFlags() flags.Set {
	return fileFlags(
		buildAllFlag(),
		previewFlag(),
		flags.Text("format", "", format.InspectUsage),
		flags.Bool("prune", "", "Plan to remove services that are no longer referenced"),
		flags.Var("resolve-image", "", "string", `Query the registry to resolve image digest and supported platforms ("always", "changed", "never")`, resolveMode).WithDefault(`"always"`),
	)
}

// What a deployment would do with an object.
const (
	Unchanged = "unchanged"
	Create    = "create"
	InPlace   = "change"  // tasks keep running
	Replace   = "replace" // tasks are replaced
	Remove    = "remove"
)

// Change is what a deployment would do with one object.
type Change struct {
	Kind, Name, Action string
	Differences        []string     `json:",omitempty"`
	Notes              []string     `json:",omitempty"`
	Preview            *api.Preview `json:",omitempty"`
}

// Plan is what deploying a stack would do. Index identifies the cluster's state that it is based on.
type Plan struct {
	Stack   string
	Index   uint64
	Changes []Change
}

func runPlan(ctx context.Context, cli *command.CLI, in command.Input) error {
	stack, err := loadPlanned(ctx, cli, in)
	if err != nil {
		return err
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	p, err := newPlan(ctx, cli, stack, in)
	if err != nil {
		return err
	}
	p.redact(cli.Decrypted)
	if in.Changed("format") {
		if err := format.One(cli.Out, in.Text("format"), p); err != nil {
			return err
		}
	} else if err := p.page().Flush(cli.Out); err != nil {
		return err
	}
	return p.verdict()
}

func newPlan(ctx context.Context, cli *command.CLI, stack *compose.Stack, in command.Input) (Plan, error) {
	p := Plan{Stack: stack.Name}
	var err error
	if p.Index, err = cli.StackIndex(ctx, stack.Name); err != nil {
		return p, err
	}
	has, err := partsOf(ctx, cli, stack.Name)
	if err != nil {
		return p, err
	}
	d := &deployment{
		CLI: cli, stack: stack, resolve: cmp.Or(in.Text("resolve-image"), "always"),
		had: map[string]swarm.Service{}, networks: map[string]string{},
	}
	for _, service := range has.services {
		d.had[service.Spec.Name] = service
	}
	builds, err := d.planBuilds(ctx, in)
	if err != nil {
		return p, err
	}
	if err := d.check(ctx); err != nil {
		return p, err
	}
	p.networks(d, has)
	secrets, configs, err := ObjectIDs(ctx, cli)
	if err != nil {
		return p, err
	}
	if err := planSecrets(ctx, cli, &p, stack, secrets); err != nil {
		return p, err
	}
	p.configs(stack, has)
	err = planServices(ctx, &p, d, has, secrets, configs, in.Bool("prune"))
	for i, c := range p.Changes {
		if note := builds[c.Name]; note != "" && c.Kind == "service" {
			p.Changes[i].Notes = append(c.Notes, note)
		}
	}
	return p, err
}

func (p *Plan) add(kind, name, action string, notes ...string) {
	p.Changes = append(p.Changes, Change{Kind: kind, Name: name, Action: action, Notes: notes})
}

func (p *Plan) networks(d *deployment, has parts) {
	for _, n := range d.stack.Networks {
		i := slices.IndexFunc(has.networks, func(e network.Summary) bool { return e.Name == n.Name })
		if i < 0 {
			p.add("network", n.Name, Create)
			continue
		}
		d.networks[n.Name] = has.networks[i].ID
		if gainsIPv6(has.networks[i], n) {
			p.add("network", n.Name, InPlace, append(keptSettings(has.networks[i], n), "gets IPv6, for tasks that start from then on")...)
			continue
		}
		p.add("network", n.Name, Unchanged, keptSettings(has.networks[i], n)...)
	}
}

// planSecrets has the cluster compare the secrets' data, which the API never returns.
func planSecrets(ctx context.Context, cli *command.CLI, p *Plan, stack *compose.Stack, ids map[string]string) error {
	for _, o := range stack.Secrets {
		id := ids[o.Name]
		if id == "" {
			p.add("secret", o.Name, Create)
			continue
		}
		would, err := newFileVersion(ctx, cli, "secret", id, "dryRun=1", asConfig(o))
		switch {
		case err != nil:
			return fmt.Errorf("secret %s: %w", o.Name, err)
		case would.ID == "" && len(would.Services) > 0:
			p.add("secret", o.Name, Replace, "content changed, for "+strings.Join(would.Services, ", "))
		case would.ID == "":
			p.add("secret", o.Name, InPlace, "content changed, and no service uses it")
		default:
			p.add("secret", o.Name, Unchanged)
		}
	}
	return nil
}

func (p *Plan) configs(stack *compose.Stack, has parts) {
	for _, o := range stack.Configs {
		i := slices.IndexFunc(has.configs, func(e swarm.Config) bool { return e.Spec.Name == o.Name })
		switch {
		case i < 0:
			p.add("config", o.Name, Create)
		case !bytes.Equal(has.configs[i].Spec.Data, o.Data):
			p.add("config", o.Name, Replace, "content changed")
		case !sameLabels(has.configs[i].Spec.Labels, o.Labels):
			p.add("config", o.Name, InPlace, "labels")
		default:
			p.add("config", o.Name, Unchanged)
		}
	}
}

func planServices(ctx context.Context, p *Plan, d *deployment, has parts, secrets, configs map[string]string, prune bool) error {
	// In the order of a deployment, as one service may take what another gives up.
	d.order()
	order, err := d.stack.Order()
	if err != nil {
		return err
	}
	pruned := func(name string) bool { return prune && !d.stack.Has(name) }
	var wishes []api.PreviewRequest
	for _, service := range has.services {
		if pruned(service.Spec.Name) {
			wishes = append(wishes, removal(service))
		}
	}
	removed := len(wishes)
	var removals []int // by index in p.Changes
	var asked []int
	moving := map[int]swarm.ServiceSpec{} // services, by index in p.Changes, whose tasks may have to move
	for _, svc := range order {
		spec := svc.Spec
		had, exists := d.had[spec.Name]
		missing := InsertIDs(&spec, secrets, configs, d.networks)
		c := Change{Kind: "service", Name: spec.Name, Action: Create}
		switch {
		case exists:
			c.Notes = d.image(ctx, &spec, had.Spec, "")
			var kept string
			if spec, kept = compose.Keep(spec, had.Spec); kept != "" {
				c.Notes = append(c.Notes, kept)
			}
			if c.Action = Unchanged; api.BeforeStuck(had.UpdateStatus) {
				c.Action = InPlace // its command is tried again
			}
			for _, diff := range compose.Differences(had.Spec, spec) {
				switch {
				case diff.Replaces():
					c.Action = Replace
				case c.Action == Unchanged:
					c.Action = InPlace
				}
				if diff.Moves() {
					moving[len(p.Changes)] = had.Spec
				}
				c.Differences = append(c.Differences, diff.String())
			}
		case d.resolve != "never" && !api.IsBuilt(spec.TaskTemplate.ContainerSpec.Image):
			c.Notes = service.PinImage(ctx, d.CLI, &spec.TaskTemplate, "")
		}
		if len(missing) > 0 {
			c.Notes = append(c.Notes, "with new: "+strings.Join(missing, ", "))
		}
		if c.Action != Unchanged {
			asked = append(asked, len(p.Changes))
			wishes = append(wishes, api.PreviewRequest{ID: had.ID, Spec: spec})
		}
		p.Changes = append(p.Changes, c)
	}
	for _, service := range has.services {
		switch {
		case pruned(service.Spec.Name):
			removals = append(removals, len(p.Changes))
			p.add("service", service.Spec.Name, Remove)
		case d.stack.Has(service.Spec.Name):
		default:
			p.add("service", service.Spec.Name, Unchanged, "not in the file: --prune removes it")
		}
	}
	previews, err := d.previews(ctx, wishes)
	if err != nil || len(previews) == 0 {
		return err
	}
	for i, preview := range previews[:removed] {
		if preview.Refused != "" || len(preview.Volumes) > 0 {
			p.Changes[removals[i]].Preview = &preview
		}
	}
	for i, preview := range previews[removed:] {
		c := &p.Changes[asked[i]]
		c.Preview = &preview
		if had, ok := moving[asked[i]]; ok && c.Action == InPlace && moves(had.Mode, wishes[removed+i].Spec.Mode, preview) {
			c.Action = Replace
		}
		if preview.Starts != "" && c.Action == Replace {
			c.Action = InPlace // its tasks go on as they are
		}
	}
	return nil
}

// moves reports whether tasks are replaced because they may not stay on their nodes, not merely added by scaling.
func moves(had, want swarm.ServiceMode, p api.Preview) bool {
	if had.Replicated == nil || want.Replicated == nil {
		return len(p.Nodes) > 0
	}
	return p.Kept < min(api.Replicas(had), api.Replicas(want))
}

// InsertIDs replaces names with IDs. Objects that do not exist yet keep their names; it returns these.
func InsertIDs(spec *swarm.ServiceSpec, secrets, configs, networks map[string]string) (missing []string) {
	task := &spec.TaskTemplate
	id := func(kind, name string, ids map[string]string) string {
		if ids[name] == "" {
			missing = append(missing, kind+" "+name)
		}
		return cmp.Or(ids[name], name)
	}
	for _, r := range task.ContainerSpec.Secrets {
		r.SecretID = id("secret", r.SecretName, secrets)
	}
	for _, r := range task.ContainerSpec.Configs {
		r.ConfigID = id("config", r.ConfigName, configs)
	}
	task.Networks = slices.Clone(task.Networks)
	for i, n := range task.Networks {
		task.Networks[i].Target = id("network", n.Target, networks)
	}
	return missing
}

// gainsIPv6 reports whether an existing network is to get IPv6, which is all that can change.
func gainsIPv6(has network.Summary, want compose.Network) bool {
	return !has.EnableIPv6 && want.Options.EnableIPv6 != nil && *want.Options.EnableIPv6 && has.Driver == api.OverlayDriver
}

// keptSettings returns where an existing network differs from the file, and stays as it is.
func keptSettings(has network.Summary, want compose.Network) (notes []string) {
	note := func(setting, is, says string) {
		if is != says {
			notes = append(notes, fmt.Sprintf("network %s exists and stays as it is: %s is %s, the file says %s; remove it, and deploy again", want.Name, setting, is, says))
		}
	}
	note("driver", has.Driver, want.Options.Driver)
	note("internal", fmt.Sprint(has.Internal), fmt.Sprint(want.Options.Internal))
	note("encrypted", fmt.Sprint(api.Encrypts(has.Options)), fmt.Sprint(api.Encrypts(want.Options.Options)))
	note("attachable", fmt.Sprint(has.Attachable), fmt.Sprint(want.Options.Attachable))
	note("label "+api.AllowFromLabel, cmp.Or(has.Labels[api.AllowFromLabel], "missing"), cmp.Or(want.Options.Labels[api.AllowFromLabel], "missing"))
	if ipam := want.Options.IPAM; ipam != nil {
		for _, pool := range ipam.Config {
			var same []string // of the same family
			for _, c := range has.IPAM.Config {
				if strings.Contains(c.Subnet, ":") == strings.Contains(pool.Subnet, ":") {
					same = append(same, c.Subnet)
				}
			}
			if pool.Subnet != "" && len(same) > 0 && !slices.Contains(same, pool.Subnet) {
				note("subnet", strings.Join(same, " and "), pool.Subnet)
			}
		}
	}
	return notes
}

var marks = map[string]string{Unchanged: "=", Create: "+", InPlace: "~", Replace: "!", Remove: "-"}

func (p Plan) page() *format.Page {
	var out format.Page
	count := map[string]int{}
	for _, c := range p.Changes {
		count[c.Action]++
		text := fmt.Sprintf("%s %s %s", marks[c.Action], c.Kind, c.Name)
		switch c.Action {
		case Replace:
			text += ": tasks are replaced"
		case InPlace:
			text += ": changes in place"
		case Remove:
			text += ": is removed"
		}
		out.Line("%s", text)
		for _, diff := range c.Differences {
			out.Line("    %s", diff)
		}
		for _, note := range c.Notes {
			out.Line("    %s", strings.TrimRight(strings.ReplaceAll(note, "\n", " "), " "))
		}
		if c.Preview != nil {
			writePreview(&out, *c.Preview)
		}
	}
	out.Line("")
	out.Line("Create %d, change in place %d, replace %d, remove %d; %d unchanged.",
		count[Create], count[InPlace], count[Replace], count[Remove], count[Unchanged])
	if !slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Preview != nil && c.Preview.Refused != "" }) {
		out.Line("To deploy only while this is so: shoal stack deploy --if-index %d ... %s", p.Index, p.Stack)
	}
	return &out
}

func writePreview(p *format.Page, v api.Preview) {
	if v.Refused != "" {
		p.Line("    refused: %s", v.Refused)
		return
	}
	for _, warning := range v.Warnings {
		p.Line("    warning: %s", warning)
	}
	for _, volume := range v.Volumes {
		p.Line("    %s", volume)
	}
	if v.Starts != "" {
		p.Line("    starts %s", v.Starts)
	}
	if len(v.Nodes) > 0 {
		var list []string
		for _, node := range slices.Sorted(maps.Keys(v.Nodes)) {
			list = append(list, fmt.Sprintf("%d on %s", v.Nodes[node], node))
		}
		p.Line("    new tasks: %s", strings.Join(list, ", "))
	}
	if v.StopsFirst != "" {
		p.Line("    warning: the update order is start-first, and there is no room for that: one task at a time is stopped before its replacement starts: %s", v.StopsFirst)
	}
	if v.Waiting > 0 {
		p.Line("    %d %s would have no node: %s", v.Waiting, format.Plural(v.Waiting, "task"), v.Why)
	}
}

// verdict returns the exit code that the deployment would have, as far as it can be predicted.
func (p Plan) verdict() error {
	code := 0
	for _, c := range p.Changes {
		switch {
		case c.Preview == nil:
		case c.Preview.Refused != "":
			code = command.ExitFailed
		case c.Preview.Waiting > 0 && code == 0:
			code = command.ExitUnplaceable
		}
	}
	if code == 0 {
		return nil
	}
	return command.ExitError{Code: code, Msg: ""}
}
