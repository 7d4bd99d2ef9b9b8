package console

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// policyChecksEvery is long, because a check can ask registries and scanners about every image.
const policyChecksEvery = 10 * time.Minute

// accessRuleArea has the rules that limit users: roles, quotas and admission policies.
func accessRuleArea() area {
	return area{
		pages: map[string]page{"/access/policies": {template: "policies", title: "Policies", section: "access", load: policyList}},
		actions: map[string]action{
			"set-quota": {needs: "update quota", label: "Set quota", command: "quota set {stack}", run: setQuota, style: primary},
			"remove-quota": {
				needs: "remove quota", label: "Remove", command: "quota rm {stack}", run: removeQuota, style: danger,
				title: "Remove the quota of {stack}?", ask: "The stack can then use all resources and ports of the cluster.",
			},
			"remove-role": {
				needs: "remove token", label: "Remove", command: "role rm {name}", run: removeRole, style: danger,
				title: "Remove the role {name}?", ask: "This cannot be undone. It is refused while a token or a login has the role.",
			},
			"remove-policy": {
				needs: "remove policy", label: "Remove", command: "policy rm {name}", run: removePolicy, style: danger,
				title: "Remove the policy {name}?", ask: "Services that violate its rules are accepted from now on.",
			},
			"verify-audit": {needs: "read audit", label: "Verify the log", command: "audit --verify", run: verifyAuditLog},
		},
	}
}

// policyPage is the data for the page with the admission policies.
type policyPage struct {
	Policies   []api.PolicySummary
	Violations slowAnswer[[]api.PolicyProblem]
}

func policyList(v *visit) (any, error) {
	all, err := v.cluster.Policies(v.Context())
	if err != nil || len(all) == 0 {
		return policyPage{}, err
	}
	version := ""
	for _, p := range all {
		version += p.UpdatedAt.String()
	}
	check := func(ctx context.Context) ([]api.PolicyProblem, error) {
		return v.cluster.TestPolicies(ctx, endpoint.TestPoliciesParams{})
	}
	return policyPage{all, askInBackground(v, "violations", version, policyChecksEvery, check)}, nil
}

// quotaChange leaves the limits of empty fields unchanged.
func (o *operation) quotaChange() (change api.QuotaChange, err error) {
	const maxCPUs = 1e6
	change.Stack = o.field("stack")
	if text := o.field("cpus"); text != "" {
		cpus, err := strconv.ParseFloat(text, 64)
		if inRange := cpus >= 0 && cpus <= maxCPUs; err != nil || !inRange {
			return change, fmt.Errorf("cpus %q: must be a number such as 8 or 0.5", text)
		}
		change.NanoCPUs = new(int64(math.Round(cpus * 1e9)))
	}
	if text := o.field("memory"); text != "" {
		bytes, err := parse.Size(text)
		if err != nil {
			return change, fmt.Errorf("memory %q: must be a size such as 16G", text)
		}
		change.MemoryBytes = &bytes
	}
	if text := o.field("tasks"); text != "" {
		tasks, err := strconv.Atoi(text)
		if err != nil {
			return change, fmt.Errorf("tasks %q: must be a whole number", text)
		}
		change.Tasks = &tasks
	}
	if text := o.field("ports"); text != "" {
		if change.Ports, err = api.ParsePortRanges(text); err != nil {
			return change, fmt.Errorf("ports %q: %w", text, err)
		}
	}
	return change, nil
}

func setQuota(ctx context.Context, o *operation) error {
	change, err := o.quotaChange()
	if err != nil {
		return err
	}
	answer, err := o.Cluster.SetQuota(ctx, change)
	for _, warning := range answer.Warnings {
		o.print(warning)
	}
	return o.report(change.Stack, err)
}

func removeQuota(ctx context.Context, o *operation) error {
	return o.report(o.field("stack"), o.Cluster.RemoveQuota(ctx, o.field("stack")))
}

func removeRole(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.RemoveRole(ctx, o.field("name")))
}

func removePolicy(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Cluster.RemovePolicy(ctx, o.field("name")))
}

func verifyAuditLog(ctx context.Context, o *operation) error {
	check, err := o.Cluster.CheckAuditLog(ctx)
	if check.Broken != 0 {
		return fmt.Errorf("the audit log is broken at entry %d: %s", check.Broken, check.Why)
	}
	return o.report(plural(check.Entries, "entry is", "entries are")+" intact.", err)
}
