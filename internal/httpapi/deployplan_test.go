package httpapi

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// TestApplyDoesWhatThePlanSays deploys random versions of a stack one after the other, and rolls some back. The writes
// must be those that each plan lists, and afterwards the plan of the same stack must be empty.
func TestApplyDoesWhatThePlanSays(t *testing.T) {
	_, recorder := recordWrites(t)
	deployer := deploy.Deployer{Cluster: client.NewUnix(recorder.socket)}
	ctx, dir, stacks := t.Context(), t.TempDir(), 0
	options := deploy.Options{ResolveImage: planner.ResolveNever, Detach: true}

	apply := func(t *rapid.T, plan *deploy.Plan, err error, run func(deploy.Options) error) {
		if err != nil {
			t.Fatal(err)
		}
		if writes := recorder.take(); len(writes) > 0 {
			t.Fatalf("planning has written %v", writes)
		}
		if err := run(ifIndexOf(plan, options)); err != nil {
			t.Fatal(err)
		}
		checkWrites(t, plan, recorder.take())
	}
	rapid.Check(t, func(t *rapid.T) {
		stacks++
		name := fmt.Sprint("s", stacks)
		defer func() {
			_ = deployer.Remove(ctx, name, deploy.Removal{}) // The case may have failed before it created anything.
			recorder.take()
		}()
		var first *compose.Stack
		for range rapid.IntRange(1, 3).Draw(t, "deployments") {
			stack := drawStack(t, name, dir)
			options.Prune = rapid.Bool().Draw(t, "prune")
			plan, err := deployer.Plan(ctx, stack, options)
			apply(t, plan, err, func(o deploy.Options) error { return deployer.Deploy(ctx, stack, o) })
			if first == nil {
				first = stack
			}

			again, err := deployer.Plan(ctx, stack, options)
			if err != nil || !again.Empty() {
				t.Fatalf("the plan after the deployment is %+v, with the error %v", again, err)
			}
		}
		releases, err := deployer.Cluster.Releases(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		if len(releases) > 1 {
			plan, err := deployer.PlanRollback(ctx, name, 1, options)
			apply(t, plan, err, func(o deploy.Options) error { return deployer.Rollback(ctx, name, 1, o) })
			options.Prune = true
			again, err := deployer.Plan(ctx, first, options)
			if err != nil {
				t.Fatal(err)
			}
			for _, c := range again.Changes {
				if c.Kind == "service" && c.Action != planner.Unchanged {
					t.Fatalf("after the rollback, the plan of the first stack has %+v", c)
				}
			}
		}
	})
}

// drawStack returns a stack with up to three services, which may use two networks, a secret and a config.
func drawStack(t *rapid.T, name, dir string) *compose.Stack {
	pick := func(label string, values ...string) string { return rapid.SampledFrom(values).Draw(t, label) }
	var file strings.Builder
	fmt.Fprintf(&file, "networks: {front: {}, back: {}}\nsecrets: {key: {file: key%s}}\nconfigs: {site: {file: site%s}}\nservices:\n",
		pick("secret labels", "", ", labels: {a: b}"), pick("config", "", ", labels: {a: b}", ", template_driver: golang"))
	for _, key := range rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c"}), 1, 3, rapid.ID).Draw(t, "services") {
		fmt.Fprintf(&file, "  %s: {image: %q, networks: [%s], secrets: [%s], configs: [%s], deploy: {replicas: %s, labels: {x: %q}}}\n", key,
			pick("image", "app:1", "app:2"), pick("networks", "front", "back", "front, back"), pick("secrets", "", "key"),
			pick("configs", "", "site"), pick("replicas", "0", "1", "2"), pick("label", "1", "2"))
	}
	for _, path := range []string{"key", "site"} {
		if err := os.WriteFile(filepath.Join(dir, path), []byte(pick(path, "one", "two")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	project, err := compose.Load(t.Context(), compose.Input{Name: name, Files: []string{"-"}, Stdin: strings.NewReader(file.String()), Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	stack, err := project.Stack(name)
	if err != nil {
		t.Fatal(err)
	}
	return stack
}

// checkWrites compares the requests of a deployment with the operations of its plan.
func checkWrites(t *rapid.T, plan *deploy.Plan, writes []write) {
	writes = slices.DeleteFunc(writes, func(w write) bool {
		return strings.HasSuffix(w.path, "/announcements") || strings.HasSuffix(w.path, "/deployments")
	})
	operations := slices.DeleteFunc(slices.Clone(plan.Steps), func(op api.PlannedStep) bool { return op.Verb == string(planner.VerbKeep) })
	if len(writes) != len(operations) {
		t.Fatalf("the plan lists %d writes, but there were %d: %v", len(operations), len(writes), writes)
	}
	for i, op := range operations {
		verb := planner.Verb(op.Verb)
		var want string
		switch {
		case verb == planner.VerbCreate:
			want = fmt.Sprintf("POST /%ss/create", op.Kind)
		case verb == planner.VerbRemove:
			want = fmt.Sprintf("DELETE /%ss/%s", op.Kind, op.ID)
		case verb == planner.VerbRestore:
			want = fmt.Sprintf("POST /shoal/stacks/%s/rollback", plan.Stack)
		case op.Kind == api.KindService:
			want = fmt.Sprintf("POST /services/%s/update", op.ID)
		default:
			want = fmt.Sprintf("POST /shoal/%ss/%s/replace", op.Kind, op.ID)
		}
		w := writes[i]
		named := verb == planner.VerbRemove || strings.Contains(w.body, fmt.Sprintf(`"Name":%q`, op.Name))
		if w.method+" "+w.path != want || !named {
			t.Fatalf("write %d is %v, but the plan says: %s %s %s", i, w, op.Verb, op.Kind, op.Name)
		}
	}
}

// TestApplyRejectsOutdatedPlan checks that a plan is not applied after the stack has changed.
func TestApplyRejectsOutdatedPlan(t *testing.T) {
	_, recorder := recordWrites(t)
	deployer := deploy.Deployer{Cluster: client.NewUnix(recorder.socket)}
	input := compose.Input{Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader("services: {web: {image: web}}"), Dir: t.TempDir()}
	project, err := compose.Load(t.Context(), input)
	if err != nil {
		t.Fatal(err)
	}
	stack, err := project.Stack("shop")
	if err != nil {
		t.Fatal(err)
	}
	options := deploy.Options{ResolveImage: planner.ResolveNever, Detach: true}
	plan, err := deployer.Plan(t.Context(), stack, options)
	if err != nil {
		t.Fatal(err)
	}
	if err := deployer.Deploy(t.Context(), stack, ifIndexOf(plan, options)); err != nil {
		t.Fatal(err)
	}
	if err := deployer.Deploy(t.Context(), stack, ifIndexOf(plan, options)); err == nil || !strings.Contains(err.Error(), "the cluster has changed since the plan was made") {
		t.Errorf("applying the plan again: %v", err)
	}
}

// ifIndexOf returns options with which a deployment applies exactly a plan.
func ifIndexOf(plan *deploy.Plan, options deploy.Options) deploy.Options {
	options.IfIndex = &plan.Index
	return options
}
